package routing

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// request is a record that awaits an answer.
type request struct {
	to         *peer
	at         time.Duration
	partitions []partition.ID // of published messages; a move of these waits for the answer
	flight     *flight        // of a publish record
	moves      []*move
	done       func(*Answer) // with nil if the request has failed
}

// requests keeps the open requests. It returns those that have ended, and only the Node calls their done functions.
type requests struct {
	*peers
	routes *routes

	open      map[uint64]*request // by serial
	checkedAt time.Duration
}

// A paced broadcast can take long to be answered, so a request fails early only with its link.
const (
	requestMax        = 5 * time.Minute
	requestCheckEvery = time.Second
)

func (rq *requests) find(serial uint64) *request { return rq.open[serial] }
func (rq *requests) all() iter.Seq[*request]     { return maps.Values(rq.open) }

// Source says how the messages of a Deliver call have come to this node.
type Source struct {
	Own      bool // they were published here
	Itemized bool // Node.Delivered needs the counts of each message
	// The values of Host.Stamp when the entry node and the owner sent them.
	Sent, Routed uint64
}

// Ticket identifies work that the Host does for another node or for this one.
type Ticket struct {
	Source
	// Lane is a set of partitions. Deliveries in different lanes have no partition in common, so the Host
	// may make them in parallel. Lane 0 has all partitions.
	Lane int

	from    *peer
	serial  uint64
	patient bool
	skipped []skipped
}

// skipped is a message that was left out, because it is a repeat.
type skipped struct {
	index  int
	result message.Outcome
}

// ask registers a request and returns its serial. The member must not be down.
func (rq *requests) ask(to *peer, partitions []partition.ID, done func(*Answer)) uint64 {
	return rq.register(&request{to: to, partitions: partitions, done: done})
}

func (rq *requests) register(q *request) uint64 {
	serial := rq.nextSerial()
	q.at = rq.host.Now()
	rq.open[serial] = q
	rq.delayMoves(q)
	return serial
}

// delayMoves makes the moves of a request's partitions wait for its answer.
func (rq *requests) delayMoves(q *request) {
	for _, id := range q.partitions {
		if m := rq.routes.moveOf(id); m != nil && !slices.Contains(q.moves, m) {
			q.moves = append(q.moves, m)
			m.requests++
		}
	}
}

// take removes and returns an open request if it matches, or returns nil.
func (rq *requests) take(serial uint64, match func(*request) bool) *request {
	q := rq.open[serial]
	if q == nil || !match(q) {
		return nil
	}
	delete(rq.open, serial)
	for _, m := range q.moves {
		m.requests--
	}
	return q
}

// serials returns the serials of the open requests, the oldest first.
func (rq *requests) serials() []uint64 { return slices.Sorted(maps.Keys(rq.open)) }

// check returns the members whose requests have expired. It probes the members that owe an answer, because an idle
// link does not notice a crash.
func (rq *requests) check(now, silence time.Duration) (expired set) {
	if now-rq.checkedAt < requestCheckEvery {
		return nil
	}
	rq.checkedAt = now
	var slow set
	for _, q := range rq.open {
		if q.to != rq.self && now-q.at > silence/3 {
			slow.put(q.to.slot, true)
		}
		// A process that was upgraded may have taken a request without answering it.
		if now-q.at > requestMax || q.at < q.to.upgradedAt && now-q.to.upgradedAt > silence {
			expired.put(q.to.slot, true)
		}
	}
	for _, s := range slow.appendExcept(nil, nil) {
		rq.bySlot[s].Link.Probe()
	}
	return expired
}

func (n *Node) onAnswer(from *peer, a *Answer) {
	q := n.requests.take(a.Serial, func(q *request) bool { return q.to == from })
	if q == nil {
		return
	}
	q.done(a)
	if len(q.moves) > 0 {
		n.advanceMoves()
	}
}

// failRequests ends the matching requests, and the moves that have waited for them.
func (n *Node) failRequests(match func(*request) bool) {
	n.endRequests(match)
	n.advanceMoves()
}

// endRequests keeps the order of the requests, so that messages bounce in order.
func (n *Node) endRequests(match func(*request) bool) {
	for _, serial := range n.requests.serials() {
		q := n.requests.take(serial, match)
		if q != nil {
			q.done(nil)
		}
	}
}
