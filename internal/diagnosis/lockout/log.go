package lockout

import (
	"cmp"
	"maps"
	"time"
)

const (
	// A node reports a login for longer than a failure, so that a refusal never outlasts the login that followed it.
	failureReported = 10 * time.Second
	loginReported   = 15 * time.Second

	attemptsMax = 512 // of one application on one node
)

// Attempt is a login, a refusal, or a return with a position. Its numbers are hashes that are the same on all nodes.
type Attempt struct {
	User uint32 `json:"user"`

	Confirmed bool `json:"confirmed,omitempty"` // the client itself has shown that this login has reached it

	// These describe a refusal. A client can claim any name, so refusals with one Source count as one user.
	Source uint32 `json:"source,omitempty"`
	Kind   string `json:"kind,omitempty"`
	Reason string `json:"reason,omitempty"`

	// These describe a return. With a Kind, the client is new, and Position stands for the page that has created it.
	Position uint32 `json:"position,omitempty"`
	Session  uint32 `json:"session,omitempty"`  // differs for each connection
	Replayed bool   `json:"replayed,omitempty"` // the client was sent messages, and not only a gap
}

func (a *Attempt) isRefusal() bool { return a.Reason != "" }
func (a *Attempt) isLogin() bool   { return !a.isRefusal() && a.Position == 0 }

// identity is the same for attempts of which only the latest matters.
type identity struct {
	client, position   uint32
	refused, confirmed bool
}

func (a *Attempt) identity() identity {
	return identity{cmp.Or(a.Source, a.User), a.Position, a.isRefusal(), a.Confirmed}
}

// Report has a node's recent attempts for each application.
type Report map[string]Attempts

// Attempts has all recent attempts of a sample of an application's users.
type Attempts struct {
	Sample Sample    `json:"sample,omitempty"`
	All    []Attempt `json:"all,omitempty"`
}

// Log collects the attempts on one node. The zero value is ready. It is not safe for concurrent use.
type Log struct {
	now  time.Duration
	apps map[string]*appLog
}

type appLog struct {
	sample   Sample
	attempts map[identity]timedAttempt
}

type timedAttempt struct {
	Attempt
	at time.Duration
}

// Add records an attempt if its user is in the sample. app must come from a bounded set.
func (l *Log) Add(app string, a Attempt) {
	log := l.apps[app]
	if log == nil {
		if l.apps == nil {
			l.apps = map[string]*appLog{}
		}
		log = &appLog{attempts: map[identity]timedAttempt{}}
		l.apps[app] = log
	}
	if !log.sample.Has(a.User) {
		return
	}
	log.attempts[a.identity()] = timedAttempt{a, l.now}
	for len(log.attempts) > allowance(attemptsMax, len(l.apps)) {
		log.sample++
		maps.DeleteFunc(log.attempts, func(_ identity, a timedAttempt) bool { return !log.sample.Has(a.User) })
	}
}

// Report forgets the old attempts, and returns the others. Call it every second, with the time of a monotonic clock.
func (l *Log) Report(now time.Duration) Report {
	refilled := now/loginReported != l.now/loginReported // a larger sample needs that long to fill
	l.now = now
	report := Report{}
	for app, log := range l.apps {
		recent := Attempts{Sample: log.sample}
		for id, a := range log.attempts {
			if age := now - a.at; age > loginReported || age > failureReported && !a.isLogin() {
				delete(log.attempts, id)
			} else {
				recent.All = append(recent.All, a.Attempt)
			}
		}
		report[app] = recent
		if refilled && log.sample > 0 && 4*len(log.attempts) < allowance(attemptsMax, len(l.apps)) {
			log.sample--
		}
	}
	return report
}
