package router

import (
	"cmp"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Presence knows which users are in those groups whose members are told who comes
// and who goes. Safe for concurrent use.
type Presence struct {
	policies *grouppolicy.Lookup
	turn     func(group, member string, there bool) // see Config.MemberTurn
	max      *knob.Int
	changed  chan struct{} // holds one when somebody has come or gone

	mu      sync.Mutex
	groups  map[string]map[string]*guest // by group and user
	crowded map[string]bool              // the groups for which message.IsCrowded was last true
	came    []Arrival
	went    []Arrival // in the order of At
}

// guest is a user in a group.
type guest struct {
	conns int32
	told  bool // that he is there
	left  time.Time

	info, toldInfo string
}

// Arrival is a user who has come into a group or left it.
type Arrival struct {
	Group, User  string
	Info         string // JSON, or empty; a further arrival of a member brings new info
	Left         bool
	Crowded      bool // the group has too many users on this node; see message.IsCrowded
	StaysCrowded bool // also after this change
	At           time.Time
}

// leaveAfter is how long a user is away before it counts as gone: clients come back
// from a lost connection, and a long poll leaves with each answer.
const leaveAfter = 5 * time.Second

func (p *Presence) init(patterns []string, k Knobs) {
	*p = Presence{policies: k.Policies, max: k.PresenceMax, changed: make(chan struct{}, 1), groups: map[string]map[string]*guest{}, crowded: map[string]bool{}}
	p.policies.AddPresence(patterns...)
}

// Watch adds a pattern. Connections that are already in its groups are not counted.
func (p *Presence) Watch(pattern string) { p.policies.AddPresence(pattern) }

// Any tells whether there can be such groups.
func (p *Presence) Any() bool { return p.policies.AnyPresence(p.policies.Table()) }

// Watches tells whether a group is one of them.
func (p *Presence) Watches(group string) bool { return p.policies.Of(group).Presence }

// Enter counts one more connection of a member of a watched group. Unless info is empty, it replaces the member's info.
func (p *Presence) Enter(group, user, info string) { p.count(group, user, info, 1) }

// Exit takes one off.
func (p *Presence) Exit(group, user string) { p.count(group, user, "", -1) }

func (p *Presence) count(group, user, info string, by int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.one(group, user, info, by) {
		select {
		case p.changed <- struct{}{}:
		default:
		}
	}
}

func (p *Presence) one(group, user, info string, by int32) (news bool) {
	there := p.groups[group]
	if by < 0 && (there[user] == nil || there[user].conns == 0) { // it entered before Watch
		return false
	}
	if there == nil {
		there = map[string]*guest{}
		p.groups[group] = there
	}
	g := there[user]
	if g == nil {
		g = &guest{}
		there[user] = g
	}
	before := g.conns
	g.conns, g.info = g.conns+by, cmp.Or(info, g.info)
	if p.turn != nil && (before == 0 || g.conns == 0) {
		p.turn(group, user, before == 0)
	}
	now := time.Now()
	switch {
	case before == 0 && !g.told, by > 0 && g.told && g.info != g.toldInfo:
		p.came = append(p.came, Arrival{Group: group, User: user, At: now})
	case g.conns == 0:
		g.left = now
		p.went = append(p.went, Arrival{Group: group, User: user, Left: true, At: now.Add(leaveAfter)})
	default:
		return false
	}
	return true
}

// Changed has one when Next may say more.
func (p *Presence) Changed() <-chan struct{} { return p.changed }

// Next returns who has come and gone since it was asked last, and when to ask again
// if nobody comes or goes; zero is never.
func (p *Presence) Next() (news []Arrival, again time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	for _, a := range p.came {
		if g := p.groups[a.Group][a.User]; g != nil && g.conns > 0 && (!g.told || g.info != g.toldInfo) {
			g.told, g.toldInfo, a.Info = true, g.info, g.info
			news = p.tell(news, a)
		}
	}
	p.came = nil
	for len(p.went) > 0 && !p.went[0].At.After(now) {
		a := p.went[0]
		p.went = p.went[1:]
		g := p.groups[a.Group][a.User]
		if g == nil || g.conns > 0 || g.left.Add(leaveAfter).After(now) {
			continue
		}
		endsCrowding := p.crowded[a.Group] && !p.isCrowded(a.Group, len(p.groups[a.Group])-1) // unreported users count too
		if g.told || endsCrowding {
			news = p.tell(news, a)
		}
		if delete(p.groups[a.Group], a.User); len(p.groups[a.Group]) == 0 {
			delete(p.groups, a.Group)
		}
	}
	if len(p.went) > 0 {
		again = p.went[0].At
	}
	return news, again
}

func (p *Presence) tell(news []Arrival, a Arrival) []Arrival {
	users := len(p.groups[a.Group]) // with a user who is leaving
	a.Crowded = p.crowded[a.Group] || p.isCrowded(a.Group, users)
	if a.Left {
		users--
	}
	a.StaysCrowded = p.isCrowded(a.Group, users)
	if a.StaysCrowded {
		p.crowded[a.Group] = true
	} else {
		delete(p.crowded, a.Group)
	}
	return append(news, a)
}

func (p *Presence) isCrowded(group string, users int) bool {
	return message.IsCrowded(users, int(p.max.Get()), p.crowded[group])
}

// Reported calls f with each user whose arrival Next has returned, and whose departure it has not.
func (p *Presence) Reported(f func(group, user, info string)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for group, users := range p.groups {
		for user, g := range users {
			if g.told {
				f(group, user, g.toldInfo)
			}
		}
	}
}
