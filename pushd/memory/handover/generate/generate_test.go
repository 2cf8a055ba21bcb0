package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

const pushd = "../../.."

func loadPushd(t *testing.T) []*pkg {
	t.Helper()
	packages, err := load(os.DirFS(pushd))
	if err != nil {
		t.Fatal(err)
	}
	return packages
}

// This test also fails if a field of a connection is neither carried over nor marked as rebuilt.
func TestGeneratedCodeIsCurrent(t *testing.T) {
	for _, p := range loadPushd(t) {
		want, err := p.generate()
		if err != nil {
			t.Fatal(err)
		}
		got, _ := os.ReadFile(filepath.Join(pushd, p.dir, generatedFile))
		if !bytes.Equal(got, want) {
			t.Errorf("pushd/%s/%s is out of date: run make gen-handover", p.dir, generatedFile)
		}
	}
}

// describeFields returns a line for each field, with what another build relies on.
func describeFields(t *testing.T) (lines []string) {
	for _, p := range loadPushd(t) {
		for _, s := range p.structs {
			for i, f := range s.fields {
				if s.kind == kindList {
					lines = append(lines, fmt.Sprintf("%s.%s %s: item %d\n", p.name, s.name, f.name, i))
				}
			}
			for _, f := range s.written() {
				if s.kind == kindRecord && f.numbers != nil {
					code, _ := s.encodingOf(f)
					lines = append(lines, fmt.Sprintf("%s.%s %s: %v %s\n", p.name, s.name, f.name, f.numbers, code.name))
				}
			}
		}
	}
	return lines
}

func TestFieldsKeepTheirNumbersAndEncodings(t *testing.T) {
	recorded, err := os.ReadFile("testdata/format-3.txt")
	if err != nil || len(recorded) == 0 {
		t.Fatalf("no recorded fields: %v", err)
	}
	current := "\n" + strings.Join(describeFields(t), "")
	for line := range strings.Lines(string(recorded)) {
		if !strings.Contains(current, "\n"+line) {
			t.Errorf("other builds rely on %q; change that line only to rename the field", strings.TrimSpace(line))
		}
	}
}

func TestDeclarations(t *testing.T) {
	const conn = "package handover\n//handover:record\ntype Conn struct { Slot uint32 `handover:\"1\"` }"
	f := func(source, want string) {
		t.Helper()
		source = "package part\n" + strings.ReplaceAll(source, "'", "`")
		packages, err := load(fstest.MapFS{"handover/conn.go": {Data: []byte(conn)}, "part/part.go": {Data: []byte(source)}})
		var got []byte
		for i := 0; i < len(packages) && err == nil; i++ {
			var code []byte
			code, err = packages[i].generate()
			got = append(got, code...)
		}
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), want) {
			t.Errorf("%s\ngives %s\nwant %s", source, got, want)
		}
	}
	state := func(fields string) string { return "//handover:state\ntype state struct {" + fields + "}" }
	record := func(fields string) string { return "//handover:record\ntype record struct {" + fields + "}" }
	f(state(`n uint8 'handover:"2"'`), "e.Uint(2, uint64(r.PartN))")
	f(state(`n uint8 'handover:"2"'`), "s.n = uint8(d.PartN)")
	f(state(`n uint8 'handover:"rebuilt"'; m uint8 'handover:"via Slot"'`), "restoreFields(d *handover.Conn) {\n}")
	f(state(`n uint8`), "state.n: an upgrade would lose the field")
	f(state(`other.Embedded`), "state.Embedded: an upgrade would lose the field")
	f(state(`n uint8 'handover:"rebuild"'`), "an upgrade would lose the field")
	f(state(`n uint8 'handover:"1"'`), "Slot has the number 1 too")
	f(state(`n, m uint8 'handover:"2"'`), "PartN has the number 2 too")
	f(state(`n uint8 'handover:"via Nothing"'`), "handover.Conn has no field Nothing")
	f("//handover:checked\ntype item struct { n uint8 'handover:\"2\"' }", "an upgrade would lose the field")
	f("var column = conn.NewColumn[uint32](r)", "an upgrade would lose the column of uint32")
	f("//handover:state\ntype n int", "stand above a struct")
	f(record(`n uint8`), "the field has no number")
	f(record(`n uint8 'handover:"1,omit"'`), `unknown option "omit"`)
	f(record(`n map[int]int 'handover:"1"'`), "has no encoding")
	f(record(`at time.Time 'handover:"1"'`), "needs the option ms or ns")
	f(record(`n []int 'handover:"inline"'`), "must be a slice of records")
}
