//go:build e2e

package e2e

import (
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// records is the truth: what each client was owed, and what it got. Nothing in it comes from a node.
type records struct {
	mu       sync.Mutex
	messages int
	byPhone  map[*phone]*account
}

type account struct {
	owed     []*debt
	byNumber map[int]*debt
	away     bool // by the user's own wish
}

// debt is one message for one client.
type debt struct {
	published time.Time
	due       time.Time // the publish, or the return of a user who was away; zero until then
	received  time.Time // zero until then
}

// age returns how long the client has waited for the message, as of a time.
func (d *debt) age(at time.Time) time.Duration {
	if d.due.IsZero() {
		return 0
	}
	if !d.received.IsZero() && d.received.Before(at) {
		at = d.received
	}
	return max(0, at.Sub(d.due))
}

// of needs the lock.
func (r *records) of(p *phone) *account {
	if r.byPhone == nil {
		r.byPhone = map[*phone]*account{}
	}
	if r.byPhone[p] == nil {
		r.byPhone[p] = &account{byNumber: map[int]*debt{}, away: true}
	}
	return r.byPhone[p]
}

// owe records a message, and returns its number.
func (r *records) owe(receivers []*phone) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages++
	for _, p := range receivers {
		a, d := r.of(p), &debt{published: time.Now()}
		if !a.away {
			d.due = d.published
		}
		a.owed, a.byNumber[r.messages] = append(a.owed, d), d
	}
	return r.messages
}

func (r *records) receive(p *phone, number int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d := r.of(p).byNumber[number]; d != nil && d.received.IsZero() {
		d.received = time.Now()
	}
}

// leave records that a user does not want to be connected. The messages of the last moment are not due until comeBack.
func (r *records) leave(p *phone) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.of(p)
	a.away = true
	for i := len(a.owed) - 1; i >= 0 && time.Since(a.owed[i].published) < pushdapi.Timely; i-- {
		if a.owed[i].received.IsZero() {
			a.owed[i].due = time.Time{}
		}
	}
}

func (r *records) comeBack(p *phone) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.of(p)
	a.away = false
	for _, d := range a.owed {
		if d.due.IsZero() && d.received.IsZero() {
			d.due = time.Now()
		}
	}
}

// outcome sums up the messages that were published in a period.
type outcome struct {
	owed, lost, late int
	hurt             map[*phone]bool // have lost a message, or got one late
}

func (o outcome) lostShare() float64     { return float64(o.lost) / float64(max(1, o.owed)) }
func (o outcome) untimelyShare() float64 { return float64(o.lost+o.late) / float64(max(1, o.owed)) }

// between judges the messages of a period as of now. A message that is overdue counts as lost.
func (r *records) between(from, to time.Time, phones []*phone) outcome {
	r.mu.Lock()
	defer r.mu.Unlock()
	o, now := outcome{hurt: map[*phone]bool{}}, time.Now()
	for _, p := range phones {
		for _, d := range r.of(p).owed {
			if d.published.Before(from) || d.published.After(to) {
				continue
			}
			o.owed++
			if d.age(now) <= pushdapi.Timely {
				continue
			}
			o.hurt[p] = true
			if d.received.IsZero() {
				o.lost++
			} else {
				o.late++
			}
		}
	}
	return o
}

// delay returns how late a client is at a time: the age of its oldest outstanding message, or of a message that it has
// just received. It considers the messages since a time, none of which may be lost.
func (r *records) delay(p *phone, since, at time.Time) (delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range r.of(p).owed {
		if d.published.After(since) && (d.received.IsZero() || d.received.After(at.Add(-pushdapi.Timely))) {
			delay = max(delay, d.age(at))
		}
	}
	return delay
}
