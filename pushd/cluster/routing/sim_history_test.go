package routing

import (
	"cmp"
	"slices"

	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// history describes a finished run for the checker that the tests with real processes use too.
func (c *cluster) history() *testdelivery.History {
	s := c.script
	h := &testdelivery.History{Nodes: len(c.machines), GapMax: gapMax, Takeovers: s.takeovers()}
	if len(s.faults) == 1 && s.faults[0].kind != "lossy" {
		h.DelayMax = delayMax
	}
	short := len(s.faults) == 1 && s.faults[0].length < lease*3/4
	upgrade := s.planned() && s.faults[0].kind == "upgrade"
	for _, m := range c.machines {
		if !s.healthy(m) && !upgrade {
			h.Failures = append(h.Failures, testdelivery.Failure{Node: m.index, To: c.now(), Long: !short})
		}
		for _, r := range m.run.receivers {
			h.Clients = append(h.Clients, r.record())
		}
	}
	h.Messages = c.recordMessages()
	return h
}

func (c *cluster) recordMessages() (all []testdelivery.Message) {
	publishers := map[*process]int{}
	for _, m := range c.messages {
		if publishers[m.entry] == 0 {
			publishers[m.entry] = len(publishers) + 1
		}
		all = append(all, m.record(publishers[m.entry]))
	}
	return all
}

func (m *published) record(publisher int) testdelivery.Message {
	request := testdelivery.Request{Entries: []int{m.entry.run.machine.index}, Sent: m.at, Answered: m.at}
	switch {
	case m.success:
		request.Outcome = testdelivery.Success
	case m.answered && !m.entry.run.ended:
		request.Outcome = testdelivery.Partial
	}
	return testdelivery.Message{Request: request, Publisher: publisher, To: SimNames(m.to), Stored: m.stored, Owners: m.owners}
}

func (r *receiver) record() testdelivery.Client {
	conn := testdelivery.Connection{Node: r.run.machine.index, From: cmp.Or(r.since, testdelivery.Never), To: testdelivery.Never}
	for _, at := range r.gaps {
		conn.Frames = append(conn.Frames, testdelivery.Frame{At: at, Gap: true})
	}
	for _, a := range r.got {
		conn.Frames = append(conn.Frames, testdelivery.Frame{At: a.at, Message: a.number})
	}
	slices.SortStableFunc(conn.Frames, func(a, b testdelivery.Frame) int { return cmp.Compare(a.At, b.At) })
	return testdelivery.Client{Names: SimNames(r.name), Connections: []testdelivery.Connection{conn}}
}

// SimNames converts a name for a history.
func SimNames(name partition.Name) []testdelivery.Name {
	switch {
	case name == 0:
		return []testdelivery.Name{{}}
	case name.IsUser():
		return []testdelivery.Name{testdelivery.User(uint64(name))}
	}
	return []testdelivery.Name{testdelivery.Group(uint64(name))}
}
