package testlan

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"
)

// frameMarker begins the lines that the testing package writes for "go test -json".
const frameMarker = "\x16"

// runIsolated runs the selected tests in child processes, and returns the exit code.
func runIsolated(bin string) int {
	signal.Ignore(syscall.SIGINT) // the children get the signal too
	child := func(out io.Writer, flags ...string) error {
		cmd := exec.Command("/proc/self/exe", slices.Concat(os.Args[1:], flags)...)
		cmd.Stdout = out
		cmd.Stderr = out
		cmd.Env = append(os.Environ(), insideEnv+"=1", binEnv+"="+bin)
		cmd.SysProcAttr = apart()
		return cmd.Run()
	}
	err := runSelected(child)
	if err == nil {
		return 0
	}
	if _, reported := errors.AsType[*exec.ExitError](err); !reported {
		fmt.Fprintln(os.Stderr, "testlan:", err)
	}
	return 1
}

// A childFunc runs the test program with additional flags.
type childFunc func(out io.Writer, flags ...string) error

func flagValue[T any](name string) T { return flag.Lookup(name).Value.(flag.Getter).Get().(T) }

func runSelected(child childFunc) error {
	if flagValue[string]("test.bench") != "" || flagValue[string]("test.list") != "" {
		return child(os.Stdout)
	}
	top, subtests, _ := strings.Cut(flagValue[string]("test.run"), "/")
	var list bytes.Buffer
	if err := child(&list, "-test.list="+cmp.Or(top, ".")); err != nil {
		return fmt.Errorf("list the tests: %v\n%s", err, &list)
	}
	names := slices.DeleteFunc(strings.Fields(list.String()), func(name string) bool { return strings.HasPrefix(name, "Benchmark") })
	if len(names) <= 1 {
		return child(os.Stdout) // shows the output while the test runs
	}
	return runSideBySide(os.Stdout, child, names, subtests, flagValue[int]("test.parallel"))
}

// runSideBySide gives each test a child, and joins their output into that of one test program.
func runSideBySide(out io.Writer, child childFunc, names []string, subtests string, parallel int) error {
	var tests errgroup.Group
	tests.SetLimit(parallel)
	var mu sync.Mutex // guards out
	for _, name := range names {
		tests.Go(func() error {
			var output bytes.Buffer
			err := child(&output, "-test.run="+strings.TrimSuffix("^"+name+"$/"+subtests, "/"))
			mu.Lock()
			defer mu.Unlock()
			for line := range strings.Lines(output.String()) {
				if text := strings.TrimPrefix(line, frameMarker); text != "PASS\n" && text != "FAIL\n" {
					fmt.Fprint(out, line)
				}
			}
			return err
		})
	}
	if err := tests.Wait(); err != nil {
		fmt.Fprintln(out, "FAIL")
		return err
	}
	fmt.Fprintln(out, "PASS")
	return nil
}
