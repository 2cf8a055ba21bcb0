package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// TestJudge plants each kind of fault in a history without any: a judge that finds
// nothing there would find nothing anywhere.
func TestJudge(t *testing.T) {
	one := func(from, user int, stored bool, at uint32) message {
		m := message{from: from, stored: stored, to: address{users: []int{user}}, at: at, asked: 1, told: true, answer: pushdapi.Result{Delivered: 1}}
		if stored {
			m.answer = pushdapi.Result{Stored: 1}
		}
		return m
	}
	whole := func() *history {
		room := one(2, 0, false, 60)
		room.to = address{group: 7}
		return &history{sent: []message{one(1, 0, true, 10), one(1, 0, true, 20), one(1, 0, false, 30), one(1, 0, false, 40), room},
			clients: []client{{user: 0, group: 7, notes: []note{{what: cameNew}, {at: 11, what: got, msg: 0}, {at: 21, what: got, msg: 1},
				{at: 31, what: got, msg: 2}, {at: 41, what: got, msg: 3}, {at: 61, what: got, msg: 4}}}, {user: 1}}}
	}
	f := func(want string, plant func(h *history, notes *[]note)) {
		t.Helper()
		h := whole()
		plant(h, &h.clients[0].notes)
		v := judge(h)
		if found := strings.Join(v.faults, "\n"); want == "" && found != "" || want != "" && (len(v.faults) != 1 || !strings.HasPrefix(found, want+":")) {
			t.Errorf("want %q, found %q", want, found)
		}
	}
	f("", func(*history, *[]note) {})
	f("lost", func(_ *history, s *[]note) { *s = slices.Delete(*s, 1, 2) })
	f("lost", func(_ *history, s *[]note) { (*s)[1] = note{at: 11, what: gap} }) // a gap is no excuse
	f("silent", func(_ *history, s *[]note) { *s = slices.Delete(*s, 3, 4) })
	f("", func(_ *history, s *[]note) { (*s)[3] = note{at: 31, what: gap} })
	f("silent", func(h *history, s *[]note) { // the client must be told too
		*s = slices.Delete(*s, 3, 4)
		h.sent[2].answer = pushdapi.Result{Dropped: map[string]uint64{"unreachable": 1}}
	})
	f("", func(h *history, s *[]note) {
		*s = append(slices.Delete(*s, 3, 4), note{at: 99, what: gap})
		h.sent[2].answer = pushdapi.Result{Dropped: map[string]uint64{"unreachable": 1}}
	})
	duringHandover := func(p handover, answer pushdapi.Result) func(*history, *[]note) {
		return func(h *history, s *[]note) {
			*s = slices.Delete(*s, 3, 4)
			h.sent[2].answer, h.sent[2].by, h.sent[2].done, h.oldHandovers = answer, "n1", 32, []handover{p}
		}
	}
	unreachable := pushdapi.Result{Dropped: map[string]uint64{"unreachable": 1}}
	f("", duringHandover(handover{"n1", 31, 35}, unreachable))
	f("silent", duringHandover(handover{"n2", 31, 35}, unreachable))
	f("silent", duringHandover(handover{"n1", 33, 35}, unreachable))
	f("silent", duringHandover(handover{"n1", 31, 35}, pushdapi.Result{Absent: 1}))
	f("silent", func(_ *history, s *[]note) { (*s)[3] = note{at: 31, what: groupGap} })
	f("", func(_ *history, s *[]note) { (*s)[5] = note{at: 61, what: groupGap} })
	f("silent", func(_ *history, s *[]note) { (*s)[3] = note{at: 42, what: gap}; (*s)[3], (*s)[4] = (*s)[4], (*s)[3] }) // told too late
	f("silent", func(_ *history, s *[]note) { *s = slices.Delete(*s, 5, 6) })
	f("silent", func(h *history, s *[]note) { // kept for who comes back, and did not come
		*s = slices.Delete(*s, 3, 4)
		h.sent[2].answer = pushdapi.Result{Absent: 1, Kept: 1}
	})
	f("order", func(_ *history, s *[]note) { (*s)[1].msg, (*s)[2].msg = 1, 0 })
	f("order", func(_ *history, s *[]note) { (*s)[3].msg, (*s)[4].msg = 3, 2 })
	f("doubled", func(_ *history, s *[]note) { *s = append(*s, note{at: 70, what: got, msg: 0}) })
	f("", func(_ *history, s *[]note) {
		*s = append(*s, note{at: 69, what: cameBack}, note{at: 70, what: got, msg: 0})
	})
	f("doubled", func(_ *history, s *[]note) {
		*s = append(*s, note{at: 69, what: cameBack}, note{at: 70, what: got, msg: 2})
	})
	f("stranger", func(h *history, _ *[]note) { h.clients[1].notes = []note{{at: 70, what: got, msg: 0}} })
}
