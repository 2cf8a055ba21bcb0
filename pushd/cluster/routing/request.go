package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// request is a record that awaits an answer.
type request struct {
	to         *peer
	at         time.Duration
	partitions []partition.ID // of published messages; a move of these waits for the answer
	moves      []*move
	done       func(*Answer) // with nil if the request has failed
}

type requests struct {
	open      map[uint64]*request // by serial
	checkedAt time.Duration
}

// A paced broadcast can take long to be answered, so a request fails early only with its link.
const (
	requestMax        = 5 * time.Minute
	requestCheckEvery = time.Second
)

func (r *requests) init() { r.open = map[uint64]*request{} }

// Source says how the messages of a Deliver call have come to this node.
type Source struct {
	Own bool // they were published here
	// The values of Host.Stamp when the entry node and the owner sent them.
	Sent, Routed uint64
}

// Ticket identifies work that the Host does for another node or for this one.
type Ticket struct {
	Source

	from    *peer
	serial  uint64
	patient bool
	late    []int // messages that were left out
}

// ask registers a request and returns its serial. The member must not be down.
func (n *Node) ask(to *peer, partitions []partition.ID, done func(*Answer)) uint64 {
	serial := n.nextSerial()
	n.open[serial] = &request{to: to, at: n.host.Now(), partitions: partitions, done: done}
	return serial
}

func (n *Node) onAnswer(from *peer, r *reader) {
	a := readAnswer(r)
	if q := n.open[a.Serial]; q != nil && q.to == from && !r.bad {
		n.finish(a.Serial, q, a)
		if len(q.moves) > 0 {
			n.advanceMoves()
		}
	}
}

func (n *Node) finish(serial uint64, q *request, a *Answer) {
	delete(n.open, serial)
	for _, m := range q.moves {
		m.requests--
	}
	q.done(a)
}

// failRequests ends the matching requests, and reports the loss before any later message is sent.
func (n *Node) failRequests(match func(*request) bool) {
	for _, serial := range slices.Sorted(maps.Keys(n.open)) {
		if q := n.open[serial]; q != nil && match(q) {
			n.finish(serial, q, nil)
		}
	}
	n.reportLost()
	n.advanceMoves()
}

// expireRequests probes the members that owe an answer, because an idle link does not notice a crash.
func (n *Node) expireRequests(now, silence time.Duration) {
	if now-n.checkedAt < requestCheckEvery {
		return
	}
	n.checkedAt = now
	var slow set
	expired := false
	for _, q := range n.open {
		if q.to != n.self && now-q.at > silence/3 {
			slow.put(q.to.slot, true)
		}
		expired = expired || now-q.at > requestMax
	}
	for _, s := range slow.appendExcept(nil, nil) {
		n.bySlot[s].Link.Probe()
	}
	if expired {
		n.failRequests(func(q *request) bool { return now-q.at > requestMax })
	}
}
