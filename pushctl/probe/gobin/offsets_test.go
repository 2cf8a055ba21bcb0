package gobin

import (
	"debug/elf"
	"encoding/binary"
	"testing"
)

func TestOffsetsOfTheReleaseMatchDWARF(t *testing.T) {
	path := build(t, "CGO_ENABLED=0", false)
	b := open(t, path)
	f, err := elf.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	got, err := readOffsets(f, Offsets{})
	if want := releaseOffsets(b.Version); err != nil || got != want {
		t.Errorf("%s: DWARF has %+v, %v, want %+v", b.Version, got, err, want)
	}
}

// Before Go 1.26, the module data lies among other variables.
func FuzzFindModule(f *testing.F) {
	const table, start = 0x9000, 24
	data := make([]byte, start+moduleSize)
	for off, v := range map[int]uint64{-start: table, 0: table, moduleMinPC: 10, moduleMaxPC: 20, moduleText: 10, moduleEText: 20, moduleGofunc: 30} {
		binary.LittleEndian.PutUint64(data[start+off:], v)
	}
	if m, ok := findModule(section{data: data}, nil, table); !ok || m != (module{10, 20, 30}) {
		f.Errorf("found %+v, %v", m, ok)
	}
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		if m, ok := findModule(section{data: data}, nil, table); ok && m.etext <= m.text {
			t.Errorf("accepted %+v", m)
		}
	})
}

func TestUnescape(t *testing.T) {
	f := func(in, want string) {
		t.Helper()
		if got := unescape(in); got != want {
			t.Errorf("%s: %s, want %s", in, got, want)
		}
	}
	f("github.com/nats-io/nats%2ego.(*Conn).publish", "github.com/nats-io/nats.go.(*Conn).publish")
	f("example.com/caf%c3%a9.Open", "example.com/café.Open")
	f(`main.f[struct { A int "5%" }]`, `main.f[struct { A int "5%" }]`)
}
