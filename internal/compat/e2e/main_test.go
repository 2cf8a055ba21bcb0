//go:build e2e

// Package e2e holds the built programs to what earlier releases promised:
// flags, JSON fields, metric names, stored data, and that programs of both work
// together. testdata has a folder per release, whose stored data is never changed.
package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// record makes the list of a release: what every run of its programs shows.
//
//	BIN=folder go test -tags e2e -run TestPromises -count=3 ./internal/compat/e2e -record ../testdata/NAME/promises.txt
var record = flag.String("record", "", "write what BIN promises to `FILE`, or take from it what is not there in each run")

var bin string // folder of the built programs

func TestMain(m *testing.M) {
	flag.Parse()
	dir, err := os.MkdirTemp("", "compat")
	if err == nil {
		err = build(dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

func build(dir string) error {
	if bin = os.Getenv("BIN"); bin == "" {
		bin = filepath.Join(dir, "new")
		if err := command(".", "go", "build", "-trimpath", "-o", bin+"/", "../../../pushd", "../../../pushctl", "../../../keeper"); err != nil {
			return err
		}
	}
	return nil
}

func command(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, out)
	}
	return nil
}
