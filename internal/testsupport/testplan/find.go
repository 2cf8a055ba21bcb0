package main

import (
	"fmt"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

// A build is one way to compile the tests.
type build struct {
	tier string
	tags string // separated by commas
	race bool
}

// builds lists every build that a job runs. A test belongs to the first build that includes its file.
// The tag fewpartitions makes the routing simulator faster.
var builds = []build{
	{tier: "logic"},
	{tier: "integration", tags: "integration", race: true},
	{tier: "integration", tags: "integration,fewpartitions"},
	{tier: "e2e", tags: "e2e"},
	{tier: "long", tags: "integration,e2e,long"},
	{tier: "long", tags: "long,fewpartitions"},
}

func (b build) hasTag(tag string) bool {
	return tag == "linux" || tag == "unix" || tag == "race" && b.race || slices.Contains(strings.Split(b.tags, ","), tag)
}

type test struct {
	file, name string
	build      build
}

// findTests returns the tests, fuzz targets and examples in the folders that "go test ./..." visits.
func findTests(root fs.FS) ([]test, error) {
	var tests []test
	err := fs.WalkDir(root, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := entry.Name()
		if entry.IsDir() && file != "." && (name[0] == '.' || name == "node_modules" || name == "testdata") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, "_test.go") {
			return nil
		}
		found, err := readTests(root, file)
		tests = append(tests, found...)
		return err
	})
	return tests, err
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)

func readTests(root fs.FS, file string) ([]test, error) {
	source, err := fs.ReadFile(root, file)
	if err != nil {
		return nil, err
	}
	syntax, err := parser.ParseFile(token.NewFileSet(), file, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	owner, ok := firstBuild(string(source[:syntax.Package]))
	if owner.tier == "logic" && strings.Contains(file, "/e2e/") {
		return nil, fmt.Errorf("%s is in an e2e folder: give it the build tag e2e", file)
	}
	var tests []test
	for _, declaration := range syntax.Decls {
		f, isFunc := declaration.(*ast.FuncDecl)
		if !isFunc || f.Recv != nil || f.Name.Name == "TestMain" || !testName.MatchString(f.Name.Name) {
			continue
		}
		if !ok {
			return nil, fmt.Errorf("%s: no job runs %s: use the build tag integration, e2e or long, or no tag", file, f.Name.Name)
		}
		tests = append(tests, test{file: file, name: f.Name.Name, build: owner})
	}
	return tests, nil
}

// firstBuild returns the first build that satisfies the constraint in a file's header.
func firstBuild(header string) (build, bool) {
	for line := range strings.Lines(header) {
		if !constraint.IsGoBuild(line) {
			continue
		}
		condition, err := constraint.Parse(line)
		for _, b := range builds {
			if err == nil && condition.Eval(b.hasTag) {
				return b, true
			}
		}
		return build{}, false
	}
	return builds[0], true
}
