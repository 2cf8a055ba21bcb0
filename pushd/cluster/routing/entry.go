package routing

import (
	"cmp"
	"container/list"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// entry is the role of the node that has accepted a message from a publisher. It keeps each message
// until the message has an outcome, either in held or in a flight.
type entry struct {
	*peers
	statuses  *statuses
	routes    *routes
	requests  *requests
	gateway   *gateway
	losses    *losses
	isolation *isolation
	ids       *recentIDs

	number       uint64         // of the last message
	publications list.List      // of *publication, the oldest first
	unanswered   map[uint32]int // bytes by receipt
	buffered     int            // their sum
	resent       uint64

	held       []heldMessage
	releaseDue bool // a held message may be free to go
	starting   bool // messages are held until the owners are known; see endStart
}

// Publisher says where the outcome of messages goes.
type Publisher struct {
	Receipt uint32 // passed to Host.Finished
	Patient bool   // see Batch
	// Itemized gives each message a call of Host.Finished of its own, with Message.Receipt and its own counts.
	Itemized bool
	// Shared, if set, is the value of Node.Shared by which the messages cannot overtake each other on a connection. If
	// it is out of date, Publish takes one message at a time.
	Shared *partition.Set
}

// publication is consecutive messages of one call of Publish, which fit into one record.
type publication struct {
	Publisher
	at      time.Duration
	first   uint64 // number
	open    int    // messages without an outcome
	several bool   // it began with more than one message
	toUser  bool   // it is a single message to a user, or stands for such messages
	element *list.Element
}

type heldMessage struct {
	Message
	of *publication
}

// batchBytes limits a record, unless a single message is larger.
const batchBytes = 48 << 10

// itemizedMax is the most messages that fit into batchBytes.
const itemizedMax = batchBytes / messageOverhead

const messageOverhead = 64

func (en *entry) publish(from Publisher, messages []Message) (taken int) {
	en.release()
	limits := en.host.Limits()
	free := min(limits.Window-en.unanswered[from.Receipt], limits.Buffer-en.buffered)
	first, start, size := en.number, 0, 0
	for ; taken < len(messages) && free > 0; taken++ {
		m := &messages[taken]
		if to := en.routes.firstHop(m); to != en.self && to.roomAt <= first+uint64(start) { // once for each record
			if to.Link.Full() {
				break
			}
			to.roomAt = en.number + 1
		}
		en.number++
		m.number = en.number
		free -= m.size()
		size += m.size()
		if size >= batchBytes {
			en.accept(from, messages[start:taken+1], size)
			start, size = taken+1, 0
		}
	}
	if taken > start {
		en.accept(from, messages[start:taken], size)
	}
	return taken
}

func (en *entry) accept(from Publisher, messages []Message, size int) {
	p := &publication{Publisher: from, at: en.host.Now(), first: messages[0].number, open: len(messages), several: len(messages) > 1}
	p.toUser = (len(messages) == 1 || from.Itemized) && slices.ContainsFunc(messages, func(m Message) bool { return m.To.IsUser() })
	p.element = en.publications.PushBack(p)
	en.unanswered[from.Receipt] += size
	en.buffered += size
	en.forward(p, messages)
}

func (m *Message) size() int { return messageOverhead + len(m.Body) }

func (en *entry) idle() bool { return en.buffered == 0 }

// floor returns a number below which all messages have an outcome. The node must not be idle.
func (en *entry) floor() uint64 { return en.publications.Front().Value.(*publication).first }

// awaitsUserMessage reports whether a single message to a user, with at most the given number, has no outcome yet.
func (en *entry) awaitsUserMessage(number uint64) bool {
	for e := en.publications.Front(); e != nil; e = e.Next() {
		p := e.Value.(*publication)
		if p.first > number {
			return false
		}
		if p.toUser {
			return true
		}
	}
	return false
}

// mustHold reports whether a message could overtake an earlier one if it were sent now.
func (en *entry) mustHold(m *Message) bool {
	return en.starting || en.routes.moveOf(m.To.Partition()) != nil || en.routes.firstHop(m).drainingSince != 0
}

// forward sends messages to their owners, or holds them.
func (en *entry) forward(p *publication, messages []Message) {
	out := grouping[Message]{size: en.shareOf(len(messages))}
	allLive := en.live.count() == len(en.sorted)
	for _, m := range messages {
		if en.mustHold(&m) {
			en.held = append(en.held, heldMessage{m, p})
			continue
		}
		id := m.To.Partition()
		m.rerouted = m.rerouted || !allLive && en.routes.homeOf(id).state.Down()
		if m.needsOneOrder() {
			en.gateway.followArrivedNow()
		}
		out.add(en.routes.firstHop(&m), m)
	}
	for _, g := range out.groups {
		en.launch(g.peer, p, g.items)
	}
}

// unblock notes that a held message may be free to go.
func (en *entry) unblock() { en.releaseDue = true }

// release sends the held messages that are free to go, in the order in which they were published.
func (en *entry) release() {
	if !en.releaseDue {
		return
	}
	en.releaseDue = false
	en.takeHeld(func(m *Message) bool { return !en.mustHold(m) }, en.forward)
}

// takeHeld removes the matching messages from held, and passes them on by publication.
func (en *entry) takeHeld(match func(*Message) bool, take func(*publication, []Message)) {
	held := en.held
	en.held = nil
	slices.SortFunc(held, func(a, b heldMessage) int { return cmp.Compare(a.number, b.number) })
	var run []Message
	for i := range held {
		h := &held[i]
		if match(&h.Message) {
			run = append(run, h.Message)
		} else {
			en.held = append(en.held, *h)
		}
		if len(run) > 0 && (i+1 == len(held) || held[i+1].of != h.of) {
			take(h.of, run)
			run = nil
		}
	}
}

// finishMessages takes messages out of the resend buffer, and reports their outcomes.
func (en *entry) finishMessages(p *publication, messages []Message, a *Answer) {
	size, results := 0, a.Results
	for i := range messages {
		m := &messages[i]
		size += m.size()
		results[i] |= m.result
		if en.isolation.lacksMembers() {
			results[i] |= message.Unreachable
		}
	}
	en.ids.keepCopies(messages, results, &a.Counts, p.at)
	for i := range messages {
		if !messages[i].To.IsUser() { // only a user can be absent
			results[i] |= message.Routed
		}
	}
	en.buffered -= size
	en.unanswered[p.Receipt] -= size
	if en.unanswered[p.Receipt] == 0 {
		delete(en.unanswered, p.Receipt)
	}
	p.open -= len(messages)
	if p.open == 0 {
		en.publications.Remove(p.element)
	}
	if !p.Itemized {
		en.host.Finished(p.Receipt, messages, results, &a.Counts)
		return
	}
	each := a.itemize()
	for i := range messages {
		en.host.Finished(messages[i].Receipt, messages[i:i+1], results[i:i+1], &each[i])
	}
}
