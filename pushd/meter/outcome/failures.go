package outcome

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
	"github.com/pushfleet/pushfleet/internal/security/redact"
)

// victimsMax is somewhat more than a sketch holds.
const victimsMax = 100

// failure counts one reason for which one kind of request fails.
type failure struct {
	total uint64
	users [3]pushdapi.Numbers // a sketch for each period, the current one first
	last  Client

	victims map[uint32]pushdapi.SampledUser // the users of the sketches

	reports      []pushdapi.Report // the latest ones, if clients report the failure
	age, allowed time.Duration     // of the latest event, if the failure concerns event times
}

// Failed counts a failure that is not part of a success rate.
func (m *Meter) Failed(kind, app, reason string, c Client) {
	hash := hashesOf(c)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fail(pushdapi.SeriesKey{Kind: kind, App: app, Reason: reason}, c, hash)
}

// Unsent counts a message that the server API has refused, and the users who do not get it.
func (m *Meter) Unsent(token, app string, users []string) {
	var sketch pushdapi.Numbers
	for _, user := range users {
		sketch = pushdapi.AddToSketch(sketch, hashesOf(Client{User: user}).name)
	}
	k := pushdapi.SeriesKey{Kind: pushdapi.RequestUnsent, App: app, Part: token, Reason: "refused"}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fail(k, Client{}, hashes{})
	m.failures[k].users[0] = pushdapi.AddToSketch(m.failures[k].users[0], sketch...)
}

// Tested counts a test message or a test login on a path. reason is empty for a success.
func (m *Meter) Tested(path, reason, detail string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fail(pushdapi.SeriesKey{Kind: pushdapi.RequestTest, Part: path, Reason: reason}, Client{Detail: detail}, hashes{})
}

func (m *Meter) fail(k pushdapi.SeriesKey, c Client, h hashes) *failure {
	if m.failures == nil {
		m.failures = map[pushdapi.SeriesKey]*failure{}
	}
	f := m.failures[k]
	if f == nil {
		f = &failure{}
		m.failures[k] = f
	}
	f.total++
	f.last = Client{Addr: c.Addr, Origin: c.Origin, Detail: c.Detail}
	if m.isStranger(k, c) {
		m.fail(pushdapi.SeriesKey{Kind: pushdapi.RequestUnverified, App: k.App, Part: pushdapi.StageLogin, Reason: k.Reason}, c, h)
	} else if hash, isUser := m.identify(k, c, h); isUser {
		f.addUser(hash, c)
		if locksOut(k.Kind) && c.User != "" {
			m.attempts.Add(k.App, lockout.Attempt{User: h.name, Source: hash, Kind: k.Kind, Reason: k.Reason})
		}
	}
	return f
}

func (f *failure) addUser(hash uint32, c Client) {
	f.users[0] = pushdapi.AddToSketch(f.users[0], hash)
	if !slices.Contains(f.users[0], hash) {
		return
	}
	if f.victims == nil {
		f.victims = map[uint32]pushdapi.SampledUser{}
	}
	victim := pushdapi.SampledUser{Hash: hash, Addr: c.Addr, Client: strings.Clone(c.Program)} // do not keep the whole request
	if c.Transport != push.ProtoNone {
		victim.Transport = c.Transport.String()
	}
	f.victims[hash] = victim
	if len(f.victims) > victimsMax {
		f.forgetVictims()
	}
}

// rotate begins a new period.
func (f *failure) rotate() {
	f.users = [...]pushdapi.Numbers{nil, f.users[0], f.users[1]}
	f.forgetVictims()
}

// forgetVictims keeps the users who are in the sketch of all periods together.
func (f *failure) forgetVictims() {
	kept := pushdapi.AddToSketch(nil, slices.Concat(f.users[:]...)...)
	maps.DeleteFunc(f.victims, func(hash uint32, _ pushdapi.SampledUser) bool { return !slices.Contains(kept, hash) })
}

// locksOut reports whether a user with a kind of failure stays unserved until there is evidence of a login.
func locksOut(kind string) bool {
	return kind == pushdapi.RequestConnect || kind == pushdapi.ReportedToken || kind == pushdapi.ReportedConnect || kind == pushdapi.ReportedMisdirected
}

// detail describes the latest failures.
func (f *failure) detail() string {
	switch {
	case f.reports != nil:
		return describeReports(f.reports)
	case f.age != 0:
		return describeAge(f.age, f.allowed)
	}
	return f.last.Detail
}

// Failures returns the total of each reason, in no particular order.
func (m *Meter) Failures() (all []pushdapi.Series) {
	m.mu.Lock()
	for k, f := range m.failures {
		s := pushdapi.Series{SeriesKey: k, Total: f.total, Source: f.last.source(), Detail: f.detail()}
		for _, users := range f.users {
			s.Users = pushdapi.AddToSketch(s.Users, users...)
		}
		for _, hash := range s.Users {
			if victim, known := f.victims[hash]; known {
				s.Victims = append(s.Victims, victim)
			}
		}
		all = append(all, s)
	}
	m.mu.Unlock()
	for i := range all {
		all[i].Detail = redact.Message(all[i].Detail)
	}
	return all
}
