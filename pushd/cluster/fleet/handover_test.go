package fleet

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

func TestSwitchSendsOnlyChangedEmptyGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, rand: rand.New(rand.NewPCG(1, 1)), ring: 8}
		w.start()
		w.start()
		defer w.close()
		old, next := w.nodes[0].fleet, w.nodes[1].fleet
		out, in, err := handover.Pair()
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		defer in.Close()
		// receive passes the records so far to next, and returns their bytes.
		receive := func(err error) (all string) {
			err = errors.Join(err, out.Say(handover.KindEnd, nil))
			for kind := handover.KindFleet; err == nil && kind != handover.KindEnd; {
				var record []byte
				kind, record, err = in.Next()
				next.TakeOver(record)
				all += string(record)
			}
			if err != nil {
				t.Fatal(err)
			}
			return all
		}
		old.Known(true, []byte("unchanged"), false)
		old.Known(true, []byte("rejoined"), false)
		old.do(func() {})
		defer old.TrackEmptyGroups()()
		receive(old.SendEmptyGroups(out, handover.Unpaced))
		old.Known(true, []byte("rejoined"), true)
		old.Known(true, []byte("emptied"), false)
		if strings.Contains(receive(old.HandOver(out)), "unchanged") {
			t.Error("the switch sends an unchanged group")
		}
		var got []string
		next.do(func() { got = slices.Sorted(maps.Keys(next.lingering.since)) })
		if !slices.Equal(got, []string{"emptied", "unchanged"}) {
			t.Errorf("the new process has the empty groups %v", got)
		}
	})
}
