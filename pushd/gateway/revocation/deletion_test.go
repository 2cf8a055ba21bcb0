package revocation

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

func TestDeletionsHideOnlyTheirEarlierMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, then := open(t, ""), time.Now().UnixMilli()
		message := func(group bool, to, fields string) *store.Message {
			return &store.Message{Group: group, To: []byte(to), Time: then, Data: []byte(fields + `"data":{"id":"m","from":"ann"}}`)}
		}
		for _, e := range []Entry{DeletionOfID(true, "room", "m"), DeletionOfAll(true, "old"), DeletionOfAll(false, "bob"), DeletionOfPrefix("acme:"), Erasure("ann"), ErasureOfPrefix("gone:")} {
			give(t, r, e, 0)
		}
		targets := r.Targets(0)
		f := func(m *store.Message, want bool) {
			t.Helper()
			hasKey := slices.ContainsFunc(deletion.AppendKeys(nil, m, targets.Prefixes), func(k deletion.Key) bool { return slices.Contains(targets.Keys, k) })
			if r.Hides(m) != want || hasKey != want {
				t.Errorf("%s to %s: hidden %v, with a key for the wipe %v; want %v", m.Data, m.To, r.Hides(m), hasKey, want)
			}
			if m.Time++; r.Hides(m) {
				t.Errorf("%s to %s is hidden although it is later", m.Data, m.To)
			}
		}
		f(message(true, "room", `"id":"m",`), true)
		f(message(true, "room", `"except":"a,\"b","id":"\u006d",`), true)
		f(message(true, "room", `"id":"m2",`), false)
		f(message(true, "room", ``), false)
		f(message(false, "room", `"id":"m",`), false)
		f(message(true, "old", ``), true)
		f(message(false, "old", ``), false)
		f(message(false, "bob", ``), true)
		f(message(true, "bob", ``), false)
		f(message(true, "acme:news", ``), true)
		f(message(false, "acme:", ``), true)
		f(message(false, "acme", ``), false)
		f(message(false, "ann", ``), true)
		f(message(true, "ann", ``), false)
		f(message(true, "room", `"event":"said","from":"ann",`), true)
		f(message(false, "cy", `"from":"ann",`), true)
		f(message(false, "gone:ann", ``), true)
		f(message(true, "gone:room", ``), false)
		f(message(true, "room", `"from":"gone:ann",`), true)
		f(message(false, "cy", `"from":"gone:ann",`), true)

		nameless, earlier := message(true, "room", ``), message(true, "room", ``)
		earlier.Time--
		give(t, r, DeletionOf(nameless), 0)
		if !r.Hides(nameless) || r.Hides(earlier) {
			t.Errorf("a message without an ID is hidden: %v, and an earlier one with the same data: %v", r.Hides(nameless), r.Hides(earlier))
		}
		time.Sleep(time.Millisecond)
		give(t, r, Erasure("bob"), 0)
		if left := r.Select(func(e *Entry) bool { return e.User == "bob" }); len(left) > 0 {
			t.Errorf("the record still names an erased user: %v", left)
		}
	})
}

func TestFrontLeadsBackAcrossDeletions(t *testing.T) {
	r := open(t, "")
	for _, notes := range []deletion.Notes{{From: 10, To: 20}, {From: 10, To: 25}, {From: 40, To: 50}} {
		give(t, r, EntriesOf(notes)[0], 0)
	}
	for first, want := range map[uint64]uint64{5: 5, 10: 10, 15: 10, 25: 10, 26: 26, 45: 40, 51: 51} {
		if got := r.Front(first); got != want {
			t.Errorf("Front(%d) = %d, want %d", first, got, want)
		}
	}
}
