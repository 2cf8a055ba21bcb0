//go:build integration

package gobin

import (
	"debug/elf"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"strings"
	"testing"
)

func openELF(t *testing.T, path string) *elf.File {
	t.Helper()
	f, err := elf.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// With GEN_LAYOUT set, this test writes the layout of the go command in PATH to layouts.json.
func TestLayoutOfTheReleaseMatchesDWARF(t *testing.T) {
	b := open(t, build(t, "CGO_ENABLED=0", false))
	name := release(b.Version)
	if os.Getenv("GEN_LAYOUT") == "" {
		if layouts[name] != b.Layout {
			t.Errorf("%s has the layout %+v, but layouts.json has %+v; run make probe-release RELEASE=%[1]s", b.Version, b.Layout, layouts[name])
		}
		return
	}
	all := maps.Clone(layouts)
	all[name] = b.Layout
	text, err := json.MarshalIndent(all, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("layouts.json", append(text, '\n'), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestLayoutDependsOnReleaseAndDebugInformation(t *testing.T) {
	path := build(t, "CGO_ENABLED=0", false)
	own, whole, stripped := open(t, path).Layout, openELF(t, path), openELF(t, build(t, "CGO_ENABLED=0", false, "-ldflags=-s -w"))
	f := func(file *elf.File, version string, want Layout, wantError string) {
		t.Helper()
		got, err := layoutOf(file, version)
		if got != want || (err == nil) != (wantError == "") || err != nil && !strings.Contains(err.Error(), wantError) {
			t.Errorf("%s: %+v, %v; want %+v, %q", version, got, err, want, wantError)
		}
	}
	f(stripped, "go1.23.0", layouts["go1.23"], "")
	f(stripped, "go1.26.8 X:nodwarf5", layouts["go1.26"], "")
	f(stripped, "go1.26.8-X:nodwarf5", layouts["go1.26"], "")
	f(stripped, "go1.27.5", layouts["go1.27"], "")
	f(stripped, "go1.260", Layout{}, "has no debug information")
	f(stripped, "devel go1.27-abc", Layout{}, "has no debug information")
	f(whole, "go1.260", own, "")
	f(whole, "go1.22.9", Layout{}, "need go1.23 or later")
}

func TestChangedRuntimeIsRefused(t *testing.T) {
	file := openELF(t, build(t, "CGO_ENABLED=0", false))
	f := func(change func(*debugInfo), want string) {
		t.Helper()
		info, err := readDebugInfo(file)
		if err != nil {
			t.Fatal(err)
		}
		change(info)
		_, err = info.layout()
		if err = errors.Join(err, info.verify()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	f(func(d *debugInfo) { delete(d.values, "runtime.g.goid") }, "runtime.g.goid is missing")
	f(func(d *debugInfo) { d.values["runtime.stwGCMarkTerm"]++ }, "stwGCMarkTerm has moved from 1 to 2")
	f(func(d *debugInfo) { d.values["sync.RWMutex.readerSem"] = 16 }, "readerSem has moved")
	f(func(d *debugInfo) { d.parameters["runtime.startTheWorldWithSema"] = []string{"w"} }, "parameters of runtime.startTheWorldWithSema")
}
