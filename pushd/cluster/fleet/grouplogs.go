package fleet

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// AskLogs is described at grouplog.Peers.
func (f *Fleet) AskLogs(group, from string, query []byte, cut func(), done func(answers [][]byte, exact bool, steady time.Duration)) bool {
	if !f.linked.Load() {
		return false
	}
	var e handover.Enc
	e.Bytes(fieldGroupLog, query)
	recall := func() {
		var held *grouplog.Held
		f.core.Recall(&routing.Recall{Name: f.groupName(group), Epoch: from, Query: e,
			Cut: func() {
				held = f.heldGroup(group)
				f.gateway.Add(cut)
			},
			Done: func(answers [][]byte, exact bool) {
				steady := f.core.SteadyFor(f.groupName(group))
				f.gateway.Add(func() {
					done(append(answers, f.router.Logs.AnswerHeld(query, f.Epoch, f.answerMax(), held, nil)), exact, steady)
				})
			}})
	}
	f.doLater(recall) // the caller may be a loop, or a task of the gateway
	return true
}

// LossDelay is described at grouplog.Peers.
func (f *Fleet) LossDelay() time.Duration { return f.Knobs.Silence.Get() + routing.TickEvery }

// After is described at grouplog.Peers.
func (f *Fleet) After(pause time.Duration, fn func()) { f.after(pause, fn) }

// groupLogQuery returns the query of AskLogs, or nil if this is a query for a user's replay buffer.
func groupLogQuery(query []byte) []byte {
	if r := handover.Read(query); r.Next() && r.Num == fieldGroupLog {
		return r.Raw
	}
	return nil
}
