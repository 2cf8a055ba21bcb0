package gobin

import (
	"encoding/binary"
	"testing"
)

// Before Go 1.26, the module data lies among other variables.
func FuzzFindModule(f *testing.F) {
	const table, start = 0x9000, 24
	l := Layout{MinPC: 160, MaxPC: 168, Text: 176, EText: 184, Gofunc: 320}
	data := make([]byte, start+l.Gofunc+8)
	binary.LittleEndian.PutUint64(data, table)
	for off, v := range map[uint32]uint64{0: table, l.MinPC: 10, l.MaxPC: 20, l.Text: 10, l.EText: 20, l.Gofunc: 30} {
		binary.LittleEndian.PutUint64(data[start+off:], v)
	}
	if m, ok := findModule(section{data: data}, l, nil, table); !ok || m != (module{10, 20, 30}) {
		f.Errorf("found %+v, %v", m, ok)
	}
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		if m, ok := findModule(section{data: data}, l, nil, table); ok && m.etext <= m.text {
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
