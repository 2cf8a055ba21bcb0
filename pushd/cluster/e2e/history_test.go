//go:build e2e

package e2e

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
)

// history is all that was published and all that clients have seen. A message's
// number is its index.
type history struct {
	began   time.Time
	mu      sync.Mutex
	sent    []message
	clients []client

	movedPrefix  string // of the users who were moved to another shard
	rollbacks    []testdelivery.Rollback
	upgrades     []testdelivery.Upgrade
	noBroadcasts atomic.Bool
}

// moved reports whether a client's user is in another shard than its group.
func (h *history) moved(client int) bool {
	return h.movedPrefix != "" && strings.HasPrefix(userName(h.clients[client].user), h.movedPrefix)
}

// message is one that was published, again and again until it was answered.
type message struct {
	from    int // publisher
	stored  bool
	to      address
	at      uint32 // when it was published first, in ms since the history began
	done    uint32 // when it was answered at last
	entries []int  // the node of each attempt
	told    bool   // it was answered at last, with answer
	answer  pushdapi.Result
}

// kept tells whether the publisher was told that a message is in the inbox of all its
// users, now or by an answer that it did not get.
func (m *message) kept() bool {
	in := m.answer.Stored
	if len(m.entries) > 1 && m.stored {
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

// sure tells whether the publisher knows what became of it: the answer to an attempt
// before the last one may have been lost.
func (m *message) sure() bool {
	return m.told && m.answer.Pending == 0 && (len(m.entries) == 1 || m.answer.Dropped["duplicate"] == 0)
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
	disconnected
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
func (h *history) answered(n int, told bool, r pushdapi.Result) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := &h.sent[n]
	m.told, m.answer, m.done = told, r, h.now()
}

// attempt records that a message is sent to a node.
func (h *history) attempt(n, node int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sent[n].entries = append(h.sent[n].entries, node)
}
