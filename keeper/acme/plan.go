package acme

import (
	"crypto/tls"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
)

// world is all that the reconciler knows. This file has only pure functions of it.
type world struct {
	record    configitem.Domains
	bundle    bundle
	unsaved   bool // the bundle was migrated, and is not stored yet
	challenge bool // the item "acme_proof" is set

	// The rest is in the leader's memory. Without it, a new leader only asks the CA once more.
	attempts  map[attemptKey]attempt
	hints     map[string]hint // by fingerprint
	tidyAfter time.Time
}

type attemptKey struct{ name, directory string }

func keyOf(d configitem.Domain) attemptKey { return attemptKey{d.Name, d.Directory} }

// attempt is the outcome of the orders for one name from one ACME server.
type attempt struct {
	issuer    keeperapi.Issuer // of the last order
	requested bool             // an operator wants a new certificate
	failures  int
	err       string
	retryAt   time.Time // the end of our own pause, which an operator can cut short
	heldUntil time.Time // the end of the CA's Retry-After, which nobody can
	restUntil time.Time // after a success, so that a wrong clock or hint causes no flood of orders

	spare *tls.Certificate // obtained but not distributed yet; CAs limit duplicates
}

// hint is the CA's renewal information (RFC 9773) for one certificate.
type hint struct {
	start, end time.Time // of the suggested window; zero without one
	renewAt    time.Time // chosen at random within the window
	askAt      time.Time
}

type action int

const (
	wait    action = iota
	tidy           // store a migrated bundle, and remove retired certificates and a leftover challenge
	order          // obtain a certificate and distribute it
	consult        // ask for renewal information
)

type step struct {
	action
	domain configitem.Domain
}

// next returns the step that moves the fleet towards the record.
func (w *world) next(now time.Time) step {
	untidy := w.unsaved || w.challenge || slices.ContainsFunc(w.bundle, certificate.retired)
	if untidy && !now.Before(w.tidyAfter) {
		return step{action: tidy}
	}
	due := slices.DeleteFunc(slices.Clone(w.record), func(d configitem.Domain) bool { return now.Before(w.orderAt(d)) })
	if len(due) > 0 {
		// A name that keeps failing must not delay the others.
		fewerFailures := func(a, b configitem.Domain) int { return w.attempts[keyOf(a)].failures - w.attempts[keyOf(b)].failures }
		return step{order, slices.MinFunc(due, fewerFailures)}
	}
	for _, d := range w.record {
		c := w.current(d)
		if c != nil && !now.Before(w.hints[c.SHA256].askAt) {
			return step{consult, d}
		}
	}
	return step{action: wait}
}

// current returns a domain's certificate if it matches the record, or nil. A certificate from release 0.4.0 can have
// several names, and matches until one of them leaves it.
func (w *world) current(d configitem.Domain) *certificate {
	c := w.bundle.serving(d.Name)
	if c == nil || c.Directory != d.Directory || !slices.Contains(c.Names, d.Name) || len(c.Names) < len(c.Leaf.DNSNames) {
		return nil
	}
	return c
}

// neededAt returns when a domain needs a new certificate; the zero time means now.
func (w *world) neededAt(d configitem.Domain) time.Time {
	c, a := w.current(d), w.attempts[keyOf(d)]
	if c == nil || a.requested {
		return time.Time{}
	}
	at := c.Leaf.NotAfter.Add(-c.lifetime() / 3)
	if suggested := w.hints[c.SHA256].renewAt; !suggested.IsZero() {
		latest := c.Leaf.NotAfter.Add(-c.lifetime() / 10 * 3) // nodes warn in the last quarter
		at = slices.MinFunc([]time.Time{suggested, latest}, time.Time.Compare)
	}
	return latestOf(at, a.restUntil)
}

// orderAt is neededAt, but not before the pauses after a failure have ended.
func (w *world) orderAt(d configitem.Domain) time.Time {
	a := w.attempts[keyOf(d)]
	if a.issuer != d.Issuer { // the operator may have corrected the cause
		a.retryAt = time.Time{}
	}
	return latestOf(w.neededAt(d), a.retryAt, a.heldUntil)
}

func latestOf(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
