#!/bin/sh
# Runs shellcheck and ruff on all scripts that .ci/unlinted does not list, and mypy on those that are not tests.
# "scripts/test-deps.sh" installs the three programs.
set -eu
cd "$(dirname "$0")/.."
PATH=$PWD/.tools/linters/bin:$PATH

# scripts EXTENSION INTERPRETER lists the files that have the extension, or name the interpreter in their first line.
scripts() {
	{
		git ls-files --cached --others --exclude-standard "*.$1"
		git grep --untracked -InE "^#!.*[/ ]$2" | sed -n 's/:1:#!.*//p'
	} | sort -u | grep -vxFf .ci/unlinted
}

status=0
scripts sh '(ba)?sh' | xargs -r shellcheck --external-sources || status=1
scripts py python | xargs -r ruff check --quiet --no-cache || status=1
# One file at a time, because scripts in different folders can have the same name.
scripts py python | grep -vE '(^|/)(tests?/|testdata/|e2e/|test_)|_test\.py$' |
	xargs -r -n 1 mypy --disallow-untyped-defs --follow-imports=silent --ignore-missing-imports --no-error-summary --cache-dir=bin/mypy || status=1
exit $status
