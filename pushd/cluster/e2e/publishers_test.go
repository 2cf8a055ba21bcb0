//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// publisher is a back end that sends to any node, one message after the other, and
// again with the same id until it is answered.
type publisher struct {
	id    int
	h     *history
	fleet *fleet
	rand  *rand.Rand
	users int            // how many there are
	pace  time.Duration  // between two messages, on average
	again map[string]int // why messages were sent again
}

// giveUp bounds how long a message is tried.
const giveUp = time.Minute

func newPublisher(f *fleet, h *history, id, users int, r *rand.Rand) *publisher {
	return &publisher{id: id, h: h, fleet: f, rand: r, users: users, pace: 20 * time.Millisecond, again: map[string]int{}}
}

// run publishes until ctx ends; what is under way is finished.
func (p *publisher) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Duration(p.rand.ExpFloat64() * float64(p.pace))):
		}
		if p.rand.IntN(4) == 0 {
			p.stream(2 + p.rand.IntN(8))
		} else {
			p.send(p.draw())
		}
	}
}

func (p *publisher) node() *node { return p.fleet.nodes[p.rand.IntN(len(p.fleet.nodes))] }

// user is any of them.
func (p *publisher) user() int { return p.h.clients[p.rand.IntN(p.users)].user }

// draw makes up a message.
func (p *publisher) draw() (to address, class push.Class) {
	class = []push.Class{push.ClassNormal, push.ClassStored, push.ClassVolatile, push.ClassStored}[p.rand.IntN(4)]
	switch n := p.rand.IntN(100); {
	case n < 10:
		to.group = 1 + p.rand.IntN(p.users)/20
	case n < 20:
		for range 2 + p.rand.IntN(5) {
			to.users = append(to.users, p.user())
		}
		to.users = distinct(to.users)
	case p.rand.IntN(p.users) < 3 && !p.h.noBroadcasts.Load(): // each costs as much as there are clients
		if class == push.ClassStored { // a broadcast cannot be stored
			class = push.ClassNormal
		}
	default:
		to.users = []int{p.user()}
	}
	return to, class
}

func distinct(v []int) (out []int) {
	seen := map[int]bool{}
	for _, n := range v {
		if !seen[n] {
			seen[n] = true
			out = append(out, n)
		}
	}
	return out
}

// begin notes a message and returns what is sent.
func (p *publisher) begin(to address, class push.Class) (n int, s pushdapi.Send) {
	n = p.h.publish(message{from: p.id, stored: class == push.ClassStored, to: to})
	s = pushdapi.Send{ID: fmt.Sprint("m", n), Class: class.String(), Data: json.RawMessage(fmt.Sprintf(`{"n":%d}`, n))}
	for _, u := range to.users {
		s.Users = append(s.Users, userName(u))
	}
	if len(s.Users) == 1 {
		s.User, s.Users = s.Users[0], nil
	}
	if to.group != 0 {
		s.Group = groupName(to.group)
	}
	return n, s
}

func (p *publisher) send(to address, class push.Class) (n int, r pushdapi.Result) {
	n, s := p.begin(to, class)
	return n, p.insist(n, 0, s)
}

// insist sends a message until it is answered.
func (p *publisher) insist(n, asked int, s pushdapi.Send) pushdapi.Result {
	for end := time.Now().Add(giveUp); time.Now().Before(end); time.Sleep(time.Duration(p.rand.IntN(100*min(asked, 10)+1)) * time.Millisecond) {
		node := p.node()
		call := node.api.Send
		if s.User == "" && s.Users == nil && s.Group == "" {
			call = node.api.Broadcast
		}
		asked++
		r, err := call(context.Background(), s)
		p.attempted(n, node, err)
		if err == nil && r.Dropped["store"] == 0 && r.Pending == 0 {
			p.h.answered(n, true, *r)
			return *r
		}
		why := "store or pending"
		e, ok := errors.AsType[*pushdapi.Error](err)
		if ok {
			why = e.Code
		} else if err != nil {
			why = "silence"
		}
		p.again[why]++
		if ok && e.Status < 500 && e.Status != 429 {
			p.fleet.t.Errorf("message %d was refused by %s: %v", n, node.id, err)
			break
		}
	}
	p.h.answered(n, false, pushdapi.Result{})
	return pushdapi.Result{}
}

// attempted records an attempt, unless the node was not running. Such a node is only a bystander.
func (p *publisher) attempted(n int, to *node, err error) {
	if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.ENOENT) {
		p.h.attempt(n, slices.Index(p.fleet.nodes, to))
	}
}

// stream publishes some messages in one request. Lines that are not answered are sent
// again alone.
func (p *publisher) stream(lines int) {
	type line struct {
		n int
		s pushdapi.Send
	}
	var sent []line
	for range lines {
		to, class := p.draw()
		if to.toAll() {
			to.users = []int{p.user()}
		}
		n, s := p.begin(to, class)
		sent = append(sent, line{n, s})
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*askMax)
	defer cancel()
	node := p.node()
	answers := map[uint64]pushdapi.PublishResult{}
	w := node.api.Publish(ctx, true, func(r pushdapi.PublishResult) {
		if r.Line > 0 {
			answers[r.Line] = r
		}
	})
	for i := range sent {
		_ = w.Send(&sent[i].s) // Close tells
	}
	_, err := w.Close() // what is not answered is sent again
	late := false       // a line is answered with what was settled since the one before, of whichever
	for i, l := range sent {
		p.attempted(l.n, node, err)
		r, ok := answers[uint64(i+1)]
		late = late || ok && r.Pending > 0
		if ok && r.Code == "" && !late && r.Dropped["store"] == 0 {
			p.h.answered(l.n, true, r.Result)
			continue
		}
		p.insist(l.n, 1, l.s)
	}
}
