package fleet

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// fieldQuery is the field of a recall that has the query of package recent. Release 0.9.0 also has other queries, which
// get no answer.
const fieldQuery = 7

// answerMax keeps an answer well within the largest frame.
const answerMax = 16 << 20

// AskLogs is described at recent.Peers.
func (f *Fleet) AskLogs(name recent.Name, from string, query []byte, cut func(), done func(answers [][]byte, exact bool, steady time.Duration)) bool {
	if !f.linked.Load() {
		return false
	}
	var e handover.Enc
	e.Bytes(fieldQuery, query)
	f.doLater(func() { // the caller may be a loop, or a task of the gateway
		hash := f.hashOf(name)
		f.core.Recall(&routing.Recall{Name: hash, Epoch: from, Query: e,
			Cut: func() { f.gateway.Add(cut) },
			Done: func(answers [][]byte, exact bool) {
				steady := f.core.SteadyFor(hash)
				f.gateway.Add(func() { done(answers, exact, steady) })
			}})
	})
	return true
}

// ReadReplay reads a log after the messages that have arrived so far.
func (h host) ReadReplay(t routing.Ticket, query []byte) {
	h.gateway.Add(func() {
		var answer []byte
		if r := handover.Read(query); r.Next() && r.Num == fieldQuery {
			answer = h.router.Logs.Answer(r.Raw, h.Epoch, min(h.Knobs.Bytes.Get()/2, answerMax))
		}
		h.locked(func() { h.core.ReplayRead(t, answer) })
	})
}

// LossDelay is described at recent.Peers.
func (f *Fleet) LossDelay() time.Duration { return f.Knobs.Silence.Get() + routing.TickEvery }

// After is described at recent.Peers.
func (f *Fleet) After(pause time.Duration, fn func()) { f.after(pause, fn) }

func (f *Fleet) hashOf(name recent.Name) partition.Name {
	return f.NameOf(!name.IsUser, []byte(name.Text))
}
