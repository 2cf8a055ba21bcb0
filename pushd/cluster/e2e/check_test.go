//go:build e2e

package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
)

const (
	// isolatedGapMax is how long a node may take to notice that it is cut off.
	isolatedGapMax = 21 * time.Second
	// backoffMax is the longest pause of a client between two attempts to connect.
	backoffMax = 8 * time.Second
)

func millis(ms uint32) time.Duration { return time.Duration(ms) * time.Millisecond }

// check checks everything that the clients have received, after the publishers have stopped.
func (c *crowd) check(t testing.TB) {
	t.Helper()
	report := c.record().Check()
	for end := time.Now().Add(isolatedGapMax); report.Counts["silent loss"] > 0 && time.Now().Before(end); {
		<-time.After(3 * time.Second) // the last gaps may not be due yet
		report = c.record().Check()
	}
	t.Logf("%d messages to %d clients: %v\nfailures: %+v", len(c.h.sent), len(c.devices), report.Counts, c.monitor.observed())
	for _, text := range append(report.Problems, c.wrong...) {
		t.Error(text)
	}
}

// record describes the run for the checker.
func (c *crowd) record() *testdelivery.History {
	h := &testdelivery.History{Nodes: len(c.fleet.nodes), GapMax: isolatedGapMax + c.dead + backoffMax}
	h.Offline = c.dead + stallMin // the client notices a close later than its node
	for i := range c.devices {
		h.Clients = append(h.Clients, c.recordClient(i))
	}
	for i := range c.h.sent {
		h.Messages = append(h.Messages, c.h.sent[i].record())
	}
	h.Rollbacks, h.Upgrades = c.h.rollbacks, c.h.upgrades
	h.Failures = c.monitor.observed()
	for _, f := range h.Failures {
		if f.Long { // the node takes its partitions back while its links return
			h.Takeovers = append(h.Takeovers, testdelivery.Takeover{From: f.To - stallMin - noticeMax, To: f.To})
		}
	}
	return h
}

func (m *message) record() testdelivery.Message {
	r := testdelivery.Message{Publisher: m.from, Stored: m.stored && !m.to.toAll(), Unordered: !m.sure()}
	r.Request = testdelivery.Request{Entries: m.entries, Sent: millis(m.at), Answered: millis(m.done)}
	switch {
	case !m.told:
	case m.answer.Dropped["unreachable"]+m.answer.Dropped["link_full"] > 0 && !r.Stored:
		r.Outcome = testdelivery.Partial
	default:
		r.Outcome = testdelivery.Success
	}
	for _, user := range m.to.users {
		r.To = append(r.To, testdelivery.User(uint64(user)))
	}
	switch {
	case m.to.group != 0:
		r.To = append(r.To, testdelivery.Group(uint64(m.to.group)))
	case m.to.toAll():
		r.To = append(r.To, testdelivery.Name{})
	}
	return r
}

func (c *crowd) recordClient(i int) testdelivery.Client {
	d, seen := &c.devices[i], &c.h.clients[i]
	d.mu.Lock()
	notes := slices.Clone(seen.notes)
	d.mu.Unlock()
	user, group := testdelivery.User(uint64(seen.user)), testdelivery.Group(uint64(seen.group))
	r := testdelivery.Client{Names: []testdelivery.Name{user, group}, Replayed: []testdelivery.Name{user}}
	r.Moved = c.h.moved(i)
	if d.group != "" {
		r.Replayed = r.Names
	}
	var conn *testdelivery.Connection
	for _, s := range notes {
		at := millis(s.at)
		switch s.what {
		case cameBack, cameNew:
			r.Connections = append(r.Connections, testdelivery.Connection{Node: int(s.msg), From: at, To: testdelivery.Never, Resumed: s.what == cameBack})
			conn = &r.Connections[len(r.Connections)-1]
		case disconnected:
			conn.To = at
		case got:
			conn.Frames = append(conn.Frames, testdelivery.Frame{At: at, Message: int(s.msg)})
		case gap:
			conn.Frames = append(conn.Frames, testdelivery.Frame{At: at, Gap: true})
		case groupGap:
			conn.Frames = append(conn.Frames, testdelivery.Frame{At: at, Gap: true, Name: group})
		}
	}
	return r
}
