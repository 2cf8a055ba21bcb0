package drive

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// stayEvery is the number of clients of which one stays connected in a storm, to measure its effect on others.
const stayEvery = 20

// Storm is the state of a reconnect storm.
type Storm struct {
	Clients int     `json:"clients"` // that were cut off
	Stayed  int     `json:"stayed"`
	Missing int     `json:"missing"` // of Clients: not back, although they are still connected in production
	Retries int     `json:"retries"` // after a refusal or a timeout
	Seconds float64 `json:"seconds"` // until the latest client was back

	began time.Time
}

// StartStorm breaks the open connections, and has them reconnect at once. Their tokens are new to the shadow, as
// after the loss of another node. From then on, Timing.Latency covers only the other clients.
func (d *Driver) StartStorm() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.swarm.Rush()
	d.storm = Storm{began: time.Now()}
	for n := range d.slots {
		s := &d.slots[n]
		switch {
		case !s.open || s.conn.state != stateOpen:
		case (d.storm.Clients+d.storm.Stayed)%stayEvery == 1:
			d.storm.Stayed++
		default:
			s.returning = true
			d.storm.Clients++
			_ = d.swarm.Hang(n, false) // fails only after the end of the run
		}
	}
	d.storm.Missing = d.storm.Clients
}

// Storm may be called at any time.
func (d *Driver) Storm() Storm {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.storm
}

// reconnect dials a slot of the storm again, unless its client has left production.
func (d *Driver) reconnect(n int) {
	s := &d.slots[n]
	c := s.conn
	r := d.request(c, s.number, true)
	r.Last = c.resumes
	r.Untimed = true
	d.dialSlot(n, r)
}

// advised is called by the swarm.
func (d *Driver) advised(n int, after time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.slots[n].advice = after
}

// retry waits as the client libraries do.
func (d *Driver) retry(n int) {
	s := &d.slots[n]
	s.tries++
	d.storm.Retries++
	wait := cmp.Or(s.advice, rand.N(backoff.Delay(int(s.tries), 500*time.Millisecond, 30*time.Second)))
	s.advice = 0
	d.later(wait, func() { d.reconnect(n) })
}
