package users

import (
	"cmp"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// A client on SSE behaves like a browser's EventSource. It has no timeout and no backoff, and an error status ends it.
const (
	eventSourceTimeout = time.Hour
	eventSourceRetry   = time.Second // without advice
)

func endsEventSource(reason string) bool { return strings.HasPrefix(reason, "http ") }

// sleepFor outlasts the stop of a node, but not the heartbeat's timeout.
const sleepFor = 20 * time.Second

// timeout returns how long a client waits for its hello.
func (c *Crowd) timeout(u *client) time.Duration {
	if u.Proto == push.ProtoSSE {
		return eventSourceTimeout
	}
	return cmp.Or(c.options.Patience, attemptTimeout+backoffAfter(u.tries))
}

// nextPoll returns the request that follows a poll on the same connection.
func (c *Crowd) nextPoll(user int) swarm.Request {
	c.mu.Lock()
	defer c.mu.Unlock()
	request, _ := c.options.Gateway.Login(c.clients[user].node, &c.clients[user].Session)
	return request
}

// advised notes the time to return in an error status.
func (c *Crowd) advised(user int, after time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if after == 0 {
		return
	}
	c.totals.Refusals++
	if c.options.Patience == 0 {
		c.clients[user].advice = after
	}
}

// Sleep makes Options.Asleep of the WebSocket clients stop reading for a while, like phones whose app is suspended.
func (c *Crowd) Sleep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for user := range c.clients {
		if u := &c.clients[user]; u.state == connected && u.Proto == push.ProtoWS && c.rng.Float64() < c.options.Asleep {
			c.enter(user, asleep, sleepFor)
			_ = c.swarm.Hold(user) // as for hangUp
		}
	}
}

func (c *Crowd) wake(user int) {
	c.clients[user].since = c.now() // the delay of the earlier messages is the client's own
	c.stay(user)
	_ = c.swarm.Free(user) // as for hangUp
}
