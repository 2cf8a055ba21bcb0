package routing

import (
	"bytes"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// entry is the role of the node that has accepted a message from a publisher.
type entry struct {
	owners  []slot // by partition
	stale   bool   // owners must be computed again
	standby int
	moves   []*move
	moving  []*move // by partition; nil while there are no moves
	started bool    // see followSelf

	number     uint64         // of the last message
	unanswered map[uint32]int // bytes by receipt
}

func (e *entry) init() {
	e.unanswered = map[uint32]int{}
}

// Publisher says where the outcome of messages goes.
type Publisher struct {
	Receipt uint32 // passed to Host.Finished
	Patient bool   // see Batch
}

type heldBatch struct {
	publisher Publisher
	messages  []Message
}

// batchBytes limits a record, unless a single message is larger.
const batchBytes = 48 << 10

// Publish routes messages, and returns how many of them, from the first, it has taken. It stops when
// the link to an owner is full, or when too many of the publisher's messages have no outcome yet.
// That passes the pressure of a slow gateway on to the publishers who send to it.
func (n *Node) Publish(from Publisher, messages []Message) (taken int) {
	window, unanswered := n.host.Limits().Window, n.unanswered[from.Receipt]
	start, size := 0, 0
	for ; taken < len(messages) && unanswered < window; taken++ {
		m := &messages[taken]
		if to := n.firstHop(m); to != n.self && to.Link.Full() {
			break
		}
		n.number++
		m.number = n.number
		unanswered += m.size()
		if size += m.size(); size >= batchBytes {
			n.forward(from, messages[start:taken+1])
			start, size = taken+1, 0
		}
	}
	if taken > 0 {
		n.unanswered[from.Receipt] = unanswered
		n.forward(from, messages[start:taken])
	}
	return taken
}

func (m *Message) size() int { return 64 + len(m.Body) }

// Idle reports whether all published messages have an outcome.
func (n *Node) Idle() bool { return len(n.unanswered) == 0 }

// firstHop is the owner of a message's target. The entry node sends a broadcast out itself.
func (n *Node) firstHop(m *Message) *peer {
	if m.To == 0 {
		return n.self
	}
	return n.ownerOf(m.To.Partition())
}

// forward sends messages to their owners, or holds them while their partition moves.
func (n *Node) forward(from Publisher, messages []Message) {
	var out grouping[Message]
	for _, m := range messages {
		id := m.To.Partition()
		if mv := n.moveOf(id); mv != nil {
			m.Body = bytes.Clone(m.Body)
			mv.hold(from, m)
			continue
		}
		m.rerouted = id != partition.Everyone && (n.failed[id] != 0 || n.homeOf(id).down)
		out.add(n.firstHop(&m), m)
	}
	for _, g := range out.groups {
		n.publishAt(g.peer, from, g.items)
	}
}

func (m *move) hold(from Publisher, msg Message) {
	const batchMessages = 32
	last := len(m.held) - 1
	if last < 0 || m.held[last].publisher != from || len(m.held[last].messages) >= batchMessages {
		last, m.held = last+1, append(m.held, heldBatch{publisher: from})
	}
	m.held[last].messages = append(m.held[last].messages, msg)
}

func (n *Node) publishAt(owner *peer, from Publisher, messages []Message) {
	ids, names, size := make([]partition.ID, len(messages)), make([]partition.Name, len(messages)), 0
	for i := range messages {
		ids[i], names[i] = messages[i].To.Partition(), messages[i].To
		size += messages[i].size()
	}
	b := Batch{Patient: from.Patient, Messages: messages, origin: n.origin, sent: n.host.Stamp()}
	b.Serial = n.ask(owner, ids, func(a *Answer) {
		if n.unanswered[from.Receipt] -= size; n.unanswered[from.Receipt] == 0 {
			delete(n.unanswered, from.Receipt)
		}
		if a == nil || len(a.Results) != len(names) {
			a = &Answer{Results: slices.Repeat([]message.Outcome{message.Unreachable}, len(names))}
			n.noteLost(ids)
		}
		for i, name := range names {
			if !name.IsUser() { // only a user can be absent
				a.Results[i] |= message.Routed
			}
		}
		n.host.Finished(from.Receipt, a.Results, &a.Counts)
	})
	n.send(owner, b.record(kindPublish), true)
}
