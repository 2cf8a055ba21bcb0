package grouppolicy

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// Policy is what applies to one group.
type Policy struct {
	Pattern                   string // of the entry that applies, or ""
	History, Presence, Public bool
	MessagesMax               int64         // of stored messages
	AgeMax                    time.Duration // likewise
	RetainStored              bool          // the last value is also kept on disk
	RetainTTL                 time.Duration // how long the last value is kept at most
}

// Lookup has all sources of a node's policies. It is safe for concurrent use.
type Lookup struct {
	History, Public *knob.List[string]
	RetainTTL       *knob.Duration
	// StoreLimit returns the store's default limits. It may be replaced until the Lookup is shared.
	StoreLimit func() Limit

	table    atomic.Pointer[Table]
	adding   sync.Mutex
	presence atomic.Pointer[[]string]
}

// NewLookup declares the knobs that are sources of policies.
func NewLookup(r *knob.Registry) *Lookup {
	l := &Lookup{
		History: knob.NewList(r, knob.Spec{Name: "groups.history", Access: true, Risk: knob.High,
			Help: `List of groups whose members may fetch and replay all of the group's stored messages, including messages sent before they joined. Each entry is a group name or a prefix such as "room:*".`}, "PATTERN", push.ParsePattern),
		Public: knob.NewList(r, knob.Spec{Name: "groups.public", Access: true, Risk: knob.High,
			Help: `List of groups that anybody may read, including guests who connect with "?guest=1" and no token. On a node whose clients authenticate, the public channels of other protocols must be listed too. Each entry is a group name or a prefix such as "news:*". Removing a group closes the clients without a token in it.`}, "PATTERN", push.ParsePattern),
		RetainTTL: r.Duration(knob.Spec{Name: "retain.ttl", Risk: knob.Low,
			Help: `How long a group's retained message (its last value) is kept. If the message has a shorter "ttl", that time applies instead.`}, 24*time.Hour, time.Second, 30*24*time.Hour),
		StoreLimit: func() Limit { return Limit{} },
	}
	l.table.Store(new(Table))
	l.presence.Store(new([]string))
	return l
}

// Table returns the item groups.
func (l *Lookup) Table() Table { return *l.table.Load() }

// SetTable replaces the item groups.
func (l *Lookup) SetTable(t Table) { l.table.Store(&t) }

// AddPresence gives member lists to the groups with a name or prefix.
func (l *Lookup) AddPresence(patterns ...string) {
	l.adding.Lock()
	defer l.adding.Unlock()
	all := slices.Concat(*l.presence.Load(), patterns)
	slices.Sort(all)
	l.presence.Store(new(slices.Compact(all)))
}

// Of returns the policy of a group.
func (l *Lookup) Of(group string) Policy { return l.Under(l.Table(), group) }

// Under is Of with another version of the item groups.
func (l *Lookup) Under(t Table, group string) Policy {
	e, usual := t.Find(group), l.StoreLimit()
	decide := func(given *bool, patterns []string) bool {
		if given != nil {
			return *given
		}
		return slices.ContainsFunc(patterns, func(pattern string) bool { return push.Matches(pattern, group) })
	}
	p := Policy{Pattern: e.Pattern, History: decide(e.History, l.History.Get()), Presence: decide(e.Presence, *l.presence.Load()),
		Public: decide(e.Public, l.Public.Get()), MessagesMax: cmp.Or(e.MessagesMax, usual.Messages), AgeMax: cmp.Or(e.AgeMax, usual.Age),
		RetainStored: e.RetainStored, RetainTTL: l.RetainTTL.Get()}
	if e.RetainStored {
		p.RetainTTL = cmp.Or(e.AgeMax, p.RetainTTL)
	}
	return p
}

// AnyPublic reports whether a group can be public.
func (l *Lookup) AnyPublic() bool {
	return len(l.Public.Get()) > 0 || slices.ContainsFunc(l.Table(), func(e Entry) bool { return e.Public != nil && *e.Public })
}

// AnyPresence reports whether a group can have a member list under a version of the item groups.
func (l *Lookup) AnyPresence(t Table) bool {
	return len(*l.presence.Load()) > 0 || slices.ContainsFunc(t, func(e Entry) bool { return e.Presence != nil && *e.Presence })
}
