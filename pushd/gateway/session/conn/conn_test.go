package conn_test

import (
	"testing"
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

func TestConnStaysSmall(t *testing.T) {
	if n := unsafe.Sizeof(conn.Conn{}); n != 76 {
		t.Errorf("Conn has %d bytes, want 76", n)
	}
	if n := sessiontest.New(t).Conns.BytesPerConn(); n != 206 {
		t.Errorf("a connection has %d bytes in all parts, but docs/internals/node.md says 182, and 24 for a sum", n)
	}
}

func TestColumnIsZeroForTheNextConnection(t *testing.T) {
	r := sessiontest.New(t)
	first := r.WS("user=u")
	r.WS("user=neighbour")
	var column [][3]byte
	r.Do(func() {
		column = conn.NewColumn[[3]byte](r.Conns)
		column[1] = [3]byte{1, 2, 3}
		column[2] = [3]byte{4, 5, 6}
	})
	first.Conn.Close()
	r.Eventually("the close", func() bool { return r.Conns.Live() == 1 })
	r.Do(func() {
		if column[1] != [3]byte{} || column[2] != [3]byte{4, 5, 6} {
			t.Errorf("the column has %v after slot 1 was released", column[1:3])
		}
	})
}

func TestPrecopyFindsChanges(t *testing.T) {
	r := sessiontest.New(t)
	r.WS("user=u")
	r.Do(func() {
		column := conn.NewColumn[uint16](r.Conns)
		precopy := r.Conns.StartPrecopy(nil)
		defer r.Conns.StopPrecopy()
		precopy.Grow()
		f := func(name string, want conn.Change, change func()) {
			change()
			for _, want := range []conn.Change{want, conn.Unchanged} {
				if got := precopy.Update(1); got != want {
					t.Errorf("%s: change %d, want %d", name, got, want)
				}
			}
		}
		f("first round", conn.Added, func() {})
		f("column", conn.StateChanged, func() { column[1]++ })
		f("another slot", conn.Unchanged, func() { column[2]++ })
		f("record", conn.StateChanged, func() { r.Conns.Conn(1).Set(conn.FlagTextPing) })
		f("local flag", conn.Unchanged, func() { r.Conns.MarkDirty(1) })
		f("touched", conn.StateChanged, func() { r.Conns.Touched(1) })
		f("changed, then touched", conn.MembersChanged, func() {
			r.Conns.Changed(1)
			r.Conns.Touched(1)
		})
		f("closed", conn.Removed, func() { r.Conns.SetState(1, conn.StateFree) })
		r.Conns.SetState(1, conn.StateOpen)
	})
}
