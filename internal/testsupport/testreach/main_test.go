package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestReached(t *testing.T) {
	g := parseGraph(`units
units [units.test] testing
units.test units [units.test] testing
queue units
queue.test queue [queue.test] units
table
table.test table [table.test] harness
harness
pushd queue units
pushd/smoke
pushd/smoke.test
`)
	source := `read("../docs/runbook.md"); glob("../boards/*.json"); root("..")`
	if err := g.findReads(fstest.MapFS{"table/page_test.go": {Data: []byte(source)}}); err != nil {
		t.Fatal(err)
	}
	f := func(files, want string) {
		t.Helper()
		got := strings.Join(g.reached(strings.Fields(files)), " ")
		if got != want {
			t.Errorf("%s reaches %q, want %q", files, got, want)
		}
	}
	f("docs/start.md", "internal/house")
	f("docs/runbook.md", "internal/house table")
	f("boards/fleet.json", "internal/house table")
	f("units/parse.go", "internal/house pushd/smoke queue units")
	f("units/parse_test.go", "internal/house units")
	f("units/testdata/fuzz/1", "internal/house units")
	f("queue/embedded/page.html", "internal/house pushd/smoke queue")
	f("harness/start.go pushd/main.go", "internal/house pushd/smoke table")
	f("go.mod", "internal/house pushd/smoke queue table units")
}
