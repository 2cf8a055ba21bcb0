package e2e

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// history is all that was published and all that clients have seen. A message's
// number is its index.
type history struct {
	began   time.Time
	mu      sync.Mutex
	sent    []message
	clients []client

	// When release 0.2.0 handed over to a successor. It drops the messages for which it is still asking the
	// other nodes about receivers, and tells only the publisher.
	oldHandovers []handover
}

// handover is the upgrade of a node, with times in ms since the history began.
type handover struct {
	node     string
	from, to uint32
}

// droppedByOldRelease reports whether a message may have been lost as described at oldHandovers.
func (h *history) droppedByOldRelease(m *message) bool {
	return !m.stored && m.failed() && slices.ContainsFunc(h.oldHandovers, func(u handover) bool {
		return m.at <= u.to && m.done >= u.from && (m.by == u.node || m.asked > 1)
	})
}

// message is one that was published, again and again until it was answered.
type message struct {
	from   int // publisher
	stored bool
	to     address
	at     uint32 // when it was published first, in ms since the history began
	done   uint32 // when it was answered at last
	asked  int    // how often it was published
	by     string // the node that was asked last
	told   bool   // it was answered at last, with answer
	answer pushdapi.Result
}

// kept tells whether the publisher was told that a message is in the inbox of all its
// users, now or by an answer that it did not get.
func (m *message) kept() bool {
	in := m.answer.Stored
	if m.asked > 1 && m.stored {
		in += m.answer.Dropped["duplicate"]
	}
	return m.told && len(m.to.users) > 0 && in == uint64(len(m.to.users))
}

// address is to whom a message goes: users, else a group, else all.
type address struct {
	users []int
	group int // 0: none
}

func (a address) toAll() bool { return len(a.users) == 0 && a.group == 0 }

// failed reports whether the publisher knows that the message may not have reached every node.
func (m *message) failed() bool { return !m.sure() || m.answer.Dropped["unreachable"] > 0 }

// sure tells whether the publisher knows what became of it: the answer to an attempt
// before the last one may have been lost.
func (m *message) sure() bool {
	return m.told && m.answer.Pending == 0 && (m.asked == 1 || m.answer.Dropped["duplicate"] == 0)
}

// client is one device of a user, and what it saw in this order.
type client struct {
	user  int
	group int // that its token names
	notes []note
}

// note is one thing that a client saw.
type note struct {
	at   uint32 // ms since the history began
	msg  uint32 // of got; when it came, the number of the node
	what sight
}

type sight uint8

const (
	cameBack sight = iota // connected, and named its last position
	cameNew               // connected without one
	got
	gap      // told that something is missing
	groupGap // told that ordinary messages to its group are missing
)

func (h *history) now() uint32 { return uint32(time.Since(h.began).Milliseconds()) }

// publish notes a message before it is published, and returns its number.
func (h *history) publish(m message) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	m.at = h.now()
	h.sent = append(h.sent, m)
	return len(h.sent) - 1
}

// answered notes what became of it.
func (h *history) answered(n, asked int, by string, told bool, r pushdapi.Result) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := &h.sent[n]
	m.asked, m.by, m.told, m.answer, m.done = asked, by, told, r, h.now()
}

// addressed tells whether a message is for a client.
func (m *message) addressed(c *client) bool {
	return m.to.toAll() || m.to.group != 0 && m.to.group == c.group || slices.Contains(m.to.users, c.user)
}

func (m *message) String() string {
	what := "normal"
	if m.stored {
		what = "stored"
	}
	return fmt.Sprintf("%s of %d ms to %+v, answered by %s at the %d. time with %+v", what, m.at, m.to, m.by, m.asked, m.answer)
}
