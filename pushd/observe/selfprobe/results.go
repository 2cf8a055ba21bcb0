package selfprobe

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Question begins the requests between checkers. A request in JSON follows.
const Question = "listener-check="

// The steps of a check, in order.
const (
	stepOffer    = "offer"    // returns the listeners to check
	stepExpect   = "expect"   // a connection from Addr, and send it a message with Text
	stepReport   = "report"   // the error for the listener Addr in Text, which is empty for a success
	stepProblems = "problems" // returns a pushdapi.Neighbor

	stepPath    = "path"    // subscribes to test messages with the number Name, and returns a pathOffer
	stepArrived = "arrived" // waits for the test message with Text

	accepted   = "true"
	notArrived = "false"
)

// closedRetry is the time between the checks of a listener that has never been open to the other node.
const closedRetry = 5 * time.Minute

type request struct {
	Step, By string
	Addr     netip.AddrPort
	Text     string
	Small    bool `json:",omitempty"` // the message of stepExpect has no padding
	Name     int  `json:",omitempty"`
	Stored   bool `json:",omitempty"` // the test message of stepPath comes through the store
}

type resultKey struct {
	listener netip.AddrPort
	byPeer   bool
}

type result struct {
	pushdapi.ListenerCheck
	at time.Time
}

// closed reports whether the listener appears to be shielded from the checking node on purpose.
func (r result) closed() bool { return r.Verified.IsZero() && r.Failures > pushdapi.CheckFailuresMax }

// current reports whether a result is recent enough to describe the listener.
func (c *Checker) current(r result) bool {
	if r.closed() && r.By != c.c.Node {
		return time.Since(r.at) < closedRetry
	}
	return time.Since(r.at) < c.resultLifetime()
}

func (c *Checker) resultLifetime() time.Duration { return 2 * (c.c.Interval() + c.timeout) }

func (c *Checker) listeners() []Listener {
	if c.paused.Load() || c.c.Interval() == 0 {
		return nil
	}
	return c.c.Listeners()
}

// Answer responds to a Question of this or another node.
func (c *Checker) Answer(ctx context.Context, question string) []byte {
	var r request
	err := json.Unmarshal([]byte(strings.TrimPrefix(question, Question)), &r)
	if r.Step == stepProblems {
		return c.ownProblems()
	}
	listeners := c.listeners()
	if len(listeners) == 0 || err != nil {
		return []byte("null")
	}
	switch r.Step {
	case stepPath:
		return c.offerPath(ctx, r)
	case stepArrived:
		return c.awaitArrival(ctx, r.Text)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch r.Step {
	case stepOffer:
		text, _ := json.Marshal(slices.DeleteFunc(listeners, func(l Listener) bool { return !c.due(l, r.By) })) // addresses always encode
		return text
	case stepExpect:
		c.c.Expect(r.Addr, testMessage(r.Text, r.Small))
	case stepReport:
		if slices.ContainsFunc(listeners, func(l Listener) bool { return l.Addr == r.Addr }) {
			c.record(r)
		}
	}
	return []byte(accepted)
}

// due reports whether a node should check a listener now.
func (c *Checker) due(l Listener, by string) bool {
	last := c.results[resultKey{l.Addr, true}]
	switch {
	case !c.current(last):
		return true
	case by == c.c.Node:
		return last.Failures > 0 || c.results[resultKey{l.Addr, false}].Failures > 0
	}
	return last.By != by || !last.closed()
}

func (c *Checker) record(r request) {
	key := resultKey{r.Addr, r.By != c.c.Node}
	last := c.results[key]
	if last.By != r.By {
		last = result{ListenerCheck: pushdapi.ListenerCheck{Listener: r.Addr.String(), By: r.By}}
	}
	last.at, last.Error = time.Now(), r.Text
	last.Failures++
	if r.Text == "" {
		last.Verified, last.Failures = last.at, 0
	}
	c.results[key] = last
}

// Results returns the recent checks of this node's listeners.
func (c *Checker) Results() (all []pushdapi.ListenerCheck) {
	listeners := c.listeners()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range listeners {
		for _, byPeer := range []bool{true, false} {
			if r := c.results[resultKey{l.Addr, byPeer}]; c.current(r) {
				all = append(all, r.ListenerCheck)
			}
		}
	}
	return all
}
