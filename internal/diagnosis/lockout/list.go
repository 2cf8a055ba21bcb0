// Package lockout keeps the fleet's list of the users who cannot get in, whether or not they are connected. A user is
// locked out after a refusal, until any node admits them. After a report of their client, only that client's
// confirmation lets them off the list. A user is stuck while they keep returning to any node with the same position, or
// with new clients of the same page.
//
// Each node collects its recent attempts in a Log, and List.Next merges the reports of all nodes. Both are bounded: if
// there are too many users, they keep only a Sample. The package does no I/O and reads no clock.
package lockout

import (
	"cmp"
	"maps"
	"math"
	"slices"
)

// The times are in steps of 5 s.
const (
	graceSteps   = 2  // in which a client may fetch a new token, or try another node
	refusalSteps = 34 // after which a user who no longer tries leaves the list
	returnSteps  = 7  // likewise, after the last return with a position

	sessionsMin = 3   // with the same position; two may be two tabs
	restartsMin = 6   // of a page, without a step in which no node reports one
	entriesMax  = 256 // of one application
	reportedMax = 4 * attemptsMax
)

// refusedByNode is pushdapi.RequestConnect. The other kinds of refusals are reports of clients.
const refusedByNode = "connect"

// Sample selects the users whose hashes begin with that many zero bits.
type Sample uint8

// Has reports whether a user is in the sample.
func (s Sample) Has(user uint32) bool { return uint64(user) < uint64(1<<32)>>s }

// allowance divides four times the limit of one application among all applications.
func allowance(limit, apps int) int { return max(16, min(limit, 4*limit/max(1, apps))) }

// List has the users of each application. The zero value is empty. Its methods do not change it.
type List map[string]users

type users struct {
	Sample  Sample  `json:"sample,omitempty"`
	Entries []entry `json:"entries,omitempty"`
	Sources float64 `json:"sources,omitempty"` // the recent peak of the refused clients, of all users
}

type entry struct {
	Attempt
	Age      int      `json:"age,omitempty"`  // steps since the first attempt was reported
	Idle     int      `json:"idle,omitempty"` // and since the latest
	Sessions []uint32 `json:"sessions,omitempty"`
	Stuck    bool     `json:"stuck,omitempty"`
}

// Select returns the part of a node's report that the list needs. It adds a login for each listed user whom the node
// serves, because a second device or a lost report must not make a user look locked out.
func (l List) Select(all Report, serves func(user uint32) bool) Report {
	if all == nil {
		return nil
	}
	selected := maps.Clone(all)
	for app, listed := range l {
		own := selected[app]
		own.All = slices.DeleteFunc(slices.Clone(own.All), func(a Attempt) bool { return !listed.Sample.Has(a.User) })
		for _, e := range listed.Entries {
			if e.isRefusal() && serves(e.User) {
				own.All = append(own.All, Attempt{User: e.User})
			}
		}
		selected[app] = own
	}
	return selected
}

// Next returns the list after one more step. sources counts the clients of an application that were refused in the last
// 30 s.
func (l List) Next(reports []Report, sources func(app string) float64) List {
	merged := Report{}
	for app := range l {
		merged[app] = Attempts{}
	}
	for _, report := range reports {
		for app, own := range report {
			merged[app] = Attempts{max(merged[app].Sample, own.Sample), append(merged[app].All, own.All...)}
		}
	}
	next := List{}
	for app, attempts := range merged {
		const fading = 0.95
		u := users{Sample: max(l[app].Sample, attempts.Sample), Sources: max(fading*l[app].Sources, sources(app))}
		u.Entries = advance(l[app].Entries, attempts.All)
		u.resample(attempts, allowance(entriesMax, len(merged)))
		if u.Sample > 0 || len(u.Entries) > 0 {
			next[app] = u
		}
	}
	return next
}

// advance applies the attempts of one step to the entries.
func advance(before []entry, attempts []Attempt) []entry {
	entries, admitted, confirmed := map[identity]entry{}, map[uint32]bool{}, map[uint32]bool{}
	for _, e := range before {
		e.Age++
		e.Idle++
		entries[e.identity()] = e
	}
	for _, a := range attempts {
		e, listed := entries[a.identity()]
		if a.isLogin() {
			admitted[a.User], confirmed[a.User] = true, confirmed[a.User] || a.Confirmed
		} else if listed || a.isRefusal() || a.Replayed {
			entries[a.identity()] = e.renewed(a)
		}
	}
	maps.DeleteFunc(entries, func(_ identity, e entry) bool {
		if e.isRefusal() {
			return confirmed[e.User] || admitted[e.User] && e.Kind == refusedByNode || e.Idle > refusalSteps
		}
		return e.Idle > returnSteps || e.Kind != "" && e.Idle > 0
	})
	return slices.SortedFunc(maps.Values(entries), func(a, b entry) int { return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Reason, b.Reason)) })
}

func (e entry) renewed(a Attempt) entry {
	const sessionsMax = 8
	e.Attempt = a
	e.Idle = 0
	if !a.isRefusal() && !e.Stuck && !slices.Contains(e.Sessions, a.Session) {
		e.Sessions = append(slices.Clip(e.Sessions[max(0, len(e.Sessions)+1-sessionsMax):]), a.Session)
		e.Stuck = len(e.Sessions) >= sessionsMin && (a.Kind == "" || len(e.Sessions) >= restartsMin) && e.Age >= graceSteps // many tabs return together
	}
	return e
}

// resample keeps the entries and the nodes' next reports within their limits.
func (u *users) resample(reported Attempts, limit int) {
	if len(reported.All) > reportedMax {
		u.Sample++
	}
	for ; ; u.Sample++ {
		u.Entries = slices.DeleteFunc(u.Entries, func(e entry) bool { return !u.Sample.Has(e.User) })
		if len(u.Entries) <= limit {
			break
		}
	}
	if u.Sample > reported.Sample && 8*len(u.Entries) < limit && 4*len(reported.All) < reportedMax {
		u.Sample--
	}
}

// Forgotten returns the refused users whom the next list drops without having seen their login.
func (l List) Forgotten(next List) List {
	forgotten := List{}
	for app, u := range l {
		u.Entries = slices.DeleteFunc(slices.Clone(u.Entries), func(e entry) bool { return !e.isRefusal() || e.Idle < refusalSteps })
		forgotten[app] = u
	}
	return forgotten
}

// Cause is the latest failure of some users. Reason is empty for stuck users.
type Cause struct{ App, Kind, Reason string }

// Count estimates the listed users by their cause. Each user counts once.
func (l List) Count() map[Cause]float64 {
	counts := map[Cause]float64{}
	for app, u := range l {
		lasting := slices.DeleteFunc(slices.Clone(u.Entries), func(e entry) bool { return !e.Stuck && (!e.isRefusal() || e.Age < graceSteps) })
		for _, e := range slices.CompactFunc(lasting, func(a, b entry) bool { return a.User == b.User }) {
			cause := Cause{app, e.Kind, e.Reason}
			counts[cause] += math.Exp2(float64(u.Sample))
			if e.isRefusal() && u.Sample > 0 { // a forger can choose names that are in the sample
				const periods = 8 // of 20 to 30 s, for which a user stays listed
				counts[cause] = min(counts[cause], periods*u.Sources)
			}
		}
	}
	return counts
}
