package users

import (
	"cmp"
	"container/heap"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/timing/backoff"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// The clients keep the timeouts and pauses of the JavaScript library.
const (
	attemptTimeout = 10 * time.Second // plus the backoff
	steadyAfter    = 5 * time.Second  // from then on, a connection counts as good
)

func backoffAfter(tries int) time.Duration {
	return backoff.Delay(tries, 500*time.Millisecond, 30*time.Second)
}

type state uint8

const (
	waiting state = iota
	loggingIn
	connected
	leaving // of its own accord
	away
	asleep // connected, but not reading
	ended  // for good
)

type client struct {
	Session
	state   state
	step    uint32 // counts the changes of state, each of which cancels the client's timer
	node    int
	tries   int
	cut     bool          // its timer breaks the connection
	first   []byte        // the frame to send when the WebSocket is open
	since   time.Duration // of the present connection
	lostAt  time.Duration // when the last connection broke; 0 if the client has not lost one
	advice  time.Duration
	failure string // of the present attempt
}

const timedOut = "timed out"

type timer struct {
	due  time.Duration
	user int32
	step uint32
}

type timers []timer

func (h timers) Len() int           { return len(h) }
func (h timers) Less(i, j int) bool { return h[i].due < h[j].due }
func (h timers) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *timers) Push(t any)        { *h = append(*h, t.(timer)) }
func (h *timers) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// enter changes the state of a client, which stays in it for at most the given time.
func (c *Crowd) enter(user int, next state, atMost time.Duration) {
	u := &c.clients[user]
	count := func(by int) {
		switch u.state {
		case loggingIn:
			c.trying += by
			c.totals.Missing += int64(by)
		case waiting:
			c.totals.Missing += int64(by)
		case connected, asleep:
			c.totals.Connected += int64(by)
		case ended:
			c.totals.Ended += int64(by)
		}
	}
	count(-1)
	u.state = next
	count(1)
	u.step++
	heap.Push(&c.timers, timer{c.now() + atMost, int32(user), u.step})
}

// runTimers also lets new users arrive. It releases the lock after each user, so that it does not delay messages.
func (c *Crowd) runTimers() {
	for c.runTimer() {
	}
}

func (c *Crowd) runTimer() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, ramp := c.now(), c.options.Ramp
	switch {
	case len(c.timers) > 0 && c.timers[0].due <= now:
		if t := heap.Pop(&c.timers).(timer); t.step == c.clients[t.user].step {
			c.expire(int(t.user))
		}
	case c.arrived < len(c.clients) && (float64(c.arrived) < ramp*now.Seconds() || ramp == 0 && c.arrived-int(c.totals.Logins) < rushWidth):
		c.arrived++
		c.attempt(c.arrived - 1)
	default:
		return false
	}
	return true
}

func (c *Crowd) expire(user int) {
	switch u := &c.clients[user]; {
	case u.state == waiting, u.state == away:
		c.attempt(user)
	case u.state == loggingIn:
		u.failure = cmp.Or(u.failure, timedOut)
		c.hangUp(user, false)
	case u.state == asleep:
		c.wake(user)
	case u.state == connected && u.cut:
		c.hangUp(user, false)
	case u.state == connected && !c.quiet:
		c.enter(user, leaving, attemptTimeout)
		c.hangUp(user, true)
	}
}

func (c *Crowd) hangUp(user int, polite bool) { _ = c.swarm.Hang(user, polite) } // fails only after the end of the run

func (c *Crowd) attempt(user int) {
	u := &c.clients[user]
	if u.Token == "" {
		var err error
		if u.Token, err = c.options.Gateway.Token(c.userName(user), c.groups(user)); err != nil {
			c.err = err
			return
		}
	}
	u.node, u.advice, u.failure = c.pickNode(), 0, ""
	request, first := c.options.Gateway.Login(u.node, &u.Session)
	u.first = first
	c.totals.Attempts++
	c.enter(user, loggingIn, c.timeout(u))
	_ = c.swarm.Dial(user, request) // as for hangUp
}

func (c *Crowd) opened(user int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.send(user, c.clients[user].first)
	c.clients[user].first = nil
}

func (c *Crowd) send(user int, frame []byte) {
	if frame != nil {
		_ = c.swarm.Send(user, frame) // a full queue loses it, as a network can
	}
}

func (c *Crowd) read(user int, frame []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	u, now := &c.clients[user], c.now()
	event := c.options.Gateway.Read(&u.Session, frame)
	c.send(user, event.Reply)
	if c.options.Patience == 0 {
		u.advice = cmp.Or(event.Retry, u.advice)
	}
	switch {
	case u.state != loggingIn || u.failure != "":
	case event.Refusal != "":
		u.failure = event.Refusal
		c.totals.Refusals++
		if event.Refusal != "busy" {
			c.totals.Rejections++
		}
	case event.LoggedIn:
		u.since, u.cut = now, false
		c.accounts[user].since = cmp.Or(c.accounts[user].since, now)
		c.totals.Logins++
		if u.lostAt != 0 {
			c.totals.Waits[u.Proto].Record(int64(now - u.lostAt))
			u.lostAt = 0
		}
		c.stay(user)
	}
	if event.Gap {
		c.accounts[user].gaps = append(c.accounts[user].gaps, now)
		c.totals.Gaps++
	}
	for _, payload := range event.Messages {
		c.count(user, payload, now)
	}
}

// stay keeps a client connected until its user leaves.
func (c *Crowd) stay(user int) {
	c.enter(user, connected, time.Duration(c.rng.ExpFloat64()*float64(leaveEvery)))
}

func (c *Crowd) count(user int, payload Payload, now time.Duration) {
	u := &c.clients[user]
	e, outcome := c.receive(user, payload.Number)
	switch outcome {
	case foreign:
		c.totals.Foreign++
		return
	case repeated:
		c.totals.Repeated++
	case reordered:
		c.totals.Reordered++
		fallthrough
	case delivered:
		c.totals.Received++
		if u.state == connected && u.since < e.due {
			c.totals.Latency.Record(int64(now - e.due))
		}
	}
	if e.stream == storedStream {
		c.send(user, c.options.Gateway.Ack(&u.Session))
	}
}

// ended plans the next attempt.
func (c *Crowd) ended(user int, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	u := &c.clients[user]
	switch {
	case u.state == leaving:
		u.tries = 0
		c.enter(user, away, awayFor)
		return
	case u.state == connected && reason == swarm.PollDone && !u.cut: // the server has not kept the connection
		u.node = c.pickNode()
		request, _ := c.options.Gateway.Login(u.node, &u.Session)
		_ = c.swarm.Dial(user, request) // as for hangUp
		return
	case u.Proto == push.ProtoSSE && endsEventSource(reason):
		c.totals.Failures[reason]++
		c.accounts[user].since = 0 // nothing is owed to it
		c.enter(user, ended, 0)
		return
	case u.state == connected, u.state == asleep:
		u.lostAt = c.now()
		steady := c.now()-u.since > steadyAfter
		if steady {
			u.tries = 0
		}
		if hasCloseCode := reason[0] >= '0' && reason[0] <= '9'; hasCloseCode || !steady {
			u.advice = 0
		}
	case reason == syscall.ECONNREFUSED.Error() && c.ready[u.node]: // a load balancer would try another node
		c.ready[u.node] = false
		c.enter(user, waiting, 0)
		return
	case u.failure == timedOut:
		c.totals.Timeouts++
		fallthrough
	default:
		c.totals.Failures[cmp.Or(u.failure, reason)]++
	}
	if u.Proto == push.ProtoSSE {
		u.advice = cmp.Or(u.advice, eventSourceRetry)
	}
	if u.advice == 0 {
		u.tries++
		u.advice = time.Duration(c.rng.Int64N(int64(backoffAfter(u.tries))))
	}
	c.enter(user, waiting, u.advice)
}
