package retained

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

func newStore(bytes int64) *Store {
	return New(knob.NewRegistry().Bytes(knob.Spec{Name: "retain.bytes_max", Help: "The limit."}, bytes, 0, 1<<30))
}

func TestStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(2*entryCost + 50)
		value := func(group, tail string, stamp int64) *Value {
			return &Value{Group: group, Tail: append([]byte(nil), tail...), Stamp: stamp, Expires: time.Now().Add(time.Minute)}
		}
		merge := func(v *Value) {
			if _, err := s.Merge(v.Append(nil)); err != nil {
				t.Fatal(err)
			}
		}
		f := func(what, group, want string) {
			t.Helper()
			if v, ok := s.Get(group); string(v.Tail) != want || ok != (want != "") {
				t.Errorf("%s: %q, %v; want %q", what, v.Tail, ok, want)
			}
		}
		s.Set(*value("a", "first", 10))
		s.Set(*value("a", "second", 5))
		f("a later message from a slow clock", "a", "second")
		merge(value("a", "first", 10))
		f("an older copy", "a", "second")
		merge(value("a", "", 20))
		merge(value("a", "second", 11))
		f("a cleared value", "a", "")
		for _, group := range []string{"a", "b", "c"} {
			s.Set(*value(group, "x", 30))
		}
		f("the oldest beyond the limit", "a", "")
		f("a newer one", "b", "x")
		time.Sleep(time.Minute + 1)
		f("an expired value", "c", "")
	})
}

func FuzzMerge(f *testing.F) {
	f.Add([]byte((&Value{Group: "g", Tail: []byte("x"), Expires: time.Unix(1<<33, 0)}).Append(nil)))
	s := newStore(4096)
	f.Fuzz(func(t *testing.T, record []byte) {
		if _, _ = s.Merge(record); s.bytes.Load() > 4096 {
			t.Errorf("the store holds %d bytes", s.bytes.Load())
		}
	})
}
