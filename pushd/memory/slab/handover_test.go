package slab

import (
	"maps"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Ids of messages that no connection has had may come again, whichever process gives
// them up; of others not.
func TestHandOverIDs(t *testing.T) {
	unheard := [2]map[uint32]bool{{}, {}}
	var m [2]*Messages
	for i := range m {
		var err error
		if m[i], err = NewMessages(1<<20, func() int64 { return 1 << 20 }); err != nil {
			t.Fatal(err)
		}
		defer m[i].Close()
		m[i].Unheard = func(meta *Meta) { unheard[i][meta.ID] = true }
	}
	a, b, err := handover.Pair()
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	out, in := NewOutgoing(m[0], a), NewIncoming(m[1])
	go func() { _ = in.Run(b) }() // ends with End

	var old, heir [4]Ref
	for i := range old {
		old[i], _, _ = m[0].New(100, Meta{ID: uint32(i + 1)})
		name := out.Name(old[i])
		if out.Name(old[i]) != name {
			t.Fatal("a message has two names")
		}
		out.Flush()
		if heir[i], err = in.Ref(name); err != nil {
			t.Fatal(err)
		}
	}
	m[0].Heard(old[1])   // a connection has it since
	m[0].Release(old[2]) // was dropped since, and the other process let it go, too
	m[1].Release(heir[2])
	m[0].Heard(old[3]) // had by one, still waits for another
	out.Forsake()
	if want := map[uint32]bool{3: true}; !maps.Equal(unheard[0], want) {
		t.Errorf("free before ids are told: %v, want %v", unheard[0], want)
	}
	if err := out.End(); err != nil {
		t.Fatal(err)
	}
	if err := in.End(); err != nil {
		t.Fatal(err)
	}
	in.ReleaseIDs()
	for _, i := range []int{0, 1, 3} {
		m[1].Release(heir[i])
	}
	if want := map[uint32]bool{1: true}; !maps.Equal(unheard[1], want) {
		t.Errorf("free in the heir: %v, want %v", unheard[1], want)
	}
	if m[1].Bytes() == 0 {
		t.Error("messages without an id were released during the switch")
	}
	in.Close()
	if n := m[1].Bytes(); n != 0 {
		t.Errorf("%d bytes stay in the heir", n)
	}
	out.Close()
	a.Close()
}

// A successor that dies while messages are told holds nobody up.
func TestHandOverToNobody(t *testing.T) {
	m, err := NewMessages(64<<20, func() int64 { return 64 << 20 })
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	a, b, err := handover.Pair()
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	out := NewOutgoing(m, a)
	for !out.Behind() { // more than the socket takes
		r, _, _ := m.New(100<<10, Meta{})
		out.Name(r)
		m.Release(r)
	}
	out.Flush()
	b.Close()
	if err := out.End(); err == nil {
		t.Error("all was told to nobody")
	}
	out.Close()
	if n := m.Bytes(); n != 0 {
		t.Errorf("%d bytes stay", n)
	}
}
