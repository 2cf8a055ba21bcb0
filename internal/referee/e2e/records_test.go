//go:build e2e

package e2e

import (
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// records is the truth: what each present user was owed, and what it got. Nothing in it comes from a node.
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

// comeBack records that a user is present. After a brief absence, the user is owed the messages of that time.
func (r *records) comeBack(p *phone, brief bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.of(p)
	a.away = false
	if !brief {
		a.owed = slices.DeleteFunc(a.owed, func(d *debt) bool { return d.due.IsZero() })
	}
	for _, d := range a.owed {
		if d.due.IsZero() && d.received.IsZero() {
			d.due = time.Now()
		}
	}
}

// present returns the users who are not away.
func (r *records) present(phones []*phone) []*phone {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(phones), func(p *phone) bool { return r.of(p).away })
}

// unserved counts the present users who have lost a message or got one late, in about the time that the nodes remember.
func (r *records) unserved(phones []*phone) int {
	return len(r.hurt(time.Now().Add(-25*time.Second), time.Now(), r.present(phones)))
}

// hurt returns the users who have lost a message of a period, have got one late, or still wait for one.
func (r *records) hurt(from, to time.Time, phones []*phone) (hurt []*phone) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for _, p := range phones {
		for _, d := range slices.Backward(r.of(p).owed) {
			if d.published.Before(from) {
				break
			}
			if !d.published.After(to) && d.age(now) > pushdapi.Timely {
				hurt = append(hurt, p)
				break
			}
		}
	}
	return hurt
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
