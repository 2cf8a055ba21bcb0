// Command testplan finds the tests of a tier by their build tags, for scripts/test.sh. It runs in the root of the
// checkout, and fails if any test belongs to no tier.
//
//	testplan args TIER [PATH...]       print the arguments of "go test", one line for each set of build tags
//	testplan packages TIER [PATH...]   print the packages
//	testplan tests TIER [PATH...]      print the package and the name of each test
//
// TIER is logic, integration, e2e or long. A PATH selects a folder or a file, and -PATH leaves one out.
package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
)

var errUsage = errors.New("usage: testplan args|packages|tests logic|integration|e2e|long [[-]PATH...]")

func main() {
	if err := run(os.Stdout, os.DirFS("."), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "testplan:", err)
		os.Exit(1)
	}
}

func run(out io.Writer, root fs.FS, args []string) error {
	if len(args) < 2 {
		return errUsage
	}
	tests, err := findTests(root)
	if err != nil {
		return err
	}
	tests, err = selectTests(tests, args[1], args[2:])
	if err != nil {
		return err
	}
	var lines []string
	switch args[0] {
	case "args":
		lines = arguments(tests)
	case "packages":
		lines = packages(tests)
	case "tests":
		for _, t := range tests {
			lines = append(lines, path.Dir(t.file)+" "+t.name)
		}
	default:
		return errUsage
	}
	for _, line := range lines {
		fmt.Fprintln(out, line)
	}
	return nil
}
