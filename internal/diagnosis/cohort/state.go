package cohort

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	// LastingSteps is the number of steps in a row for which a cohort must be in trouble.
	LastingSteps = 3
	// calmSteps must all show a recovery. They cover a heartbeat interval, because every new client seems to be served
	// until its first ping.
	calmSteps = 6

	outagesMax = 8
	pastsMax   = 256
)

// State is what the comparison remembers between two steps of 5 s. The zero value is a new fleet. Its methods do not
// change it.
type State struct {
	Pasts   []Past   `json:"pasts,omitempty"`
	Outages []Outage `json:"outages,omitempty"`

	Blocks []netip.Prefix `json:"blocks,omitempty"` // see scan.go
}

// Outage is a cohort that has been in trouble, and whose users are not back yet.
type Outage struct {
	ID
	Hurt   float64 `json:"hurt"`             // users who are troubled beyond the usual share, or are missing
	Of     float64 `json:"of"`               // the usual users of the application, or else of the fleet
	Silent bool    `json:"silent,omitempty"` // it began with more silent than unserved users

	// The shares of troubled users at the worst time.
	Worst     float64 `json:"worst"`
	Usual     float64 `json:"usual"`
	Elsewhere float64 `json:"elsewhere"`

	Peak    float64          `json:"peak"`              // of Hurt
	Size    float64          `json:"size"`              // the users of the cohort when it began
	Victims int              `json:"victims,omitempty"` // the size of a sample of the troubled users
	Awaited pushdapi.Numbers `json:"awaited,omitempty"` // the part of that sample that no node has served since
	Calm    int              `json:"calm,omitempty"`    // steps in a row with evidence of a recovery

	Label  string  `json:"label,omitempty"`  // replaces Name in texts
	Shared float64 `json:"shared,omitempty"` // the share of the victims who also belong to another outage
}

func (s *State) outage(id ID) *Outage {
	for i := range s.Outages {
		if s.Outages[i].ID == id {
			return &s.Outages[i]
		}
	}
	return nil
}

// Usual returns the past of all users.
func (s *State) Usual() Past {
	for _, p := range s.Pasts {
		if p.Kind == Fleet {
			return p
		}
	}
	return Past{}
}

// Input is one step of a fleet.
type Input struct {
	Tables []Table
	Taking []string // the nodes that take clients
	// Failing says that most unserved users keep having failures. After a single delay, they only wait to count as
	// served again.
	Failing bool
	// LockedOut says that an incident keeps users away, so a cohort that shrinks has not changed its usual size.
	LockedOut bool
	Accepted  []ID // the outages that an operator wants to be the usual state
}

// Next returns the state after one more step.
func (s *State) Next(in Input) (next State) {
	all := s.compare(in.Tables)
	redundant := s.redundant(all)
	for _, c := range all {
		o := s.outage(c.ID)
		switch {
		case slices.Contains(in.Accepted, c.ID), o == nil && len(in.Accepted) > 0 && c.Explained > 0: // the same users are in several cohorts
			c.past = c.present()
		case o != nil:
			c.past.Strikes = 0
			if after := o.update(c, &in); after.Calm < calmSteps && c != redundant {
				next.Outages = append(next.Outages, after)
			}
		case c.ID != scanned() && c.risen(0.5) && c.turnsOver():
			c.past = c.present()
		case c.inTrouble(0) && (c.Silent > c.Unserved || in.Failing):
			c.past.Strikes++
		default:
			c.past.Strikes = 0
			depleted := in.LockedOut && c.Users < c.past.Users
			if 2*c.Explained <= c.troubled() && !depleted { // nothing is learned from another incident
				c.learn()
			}
		}
		if c.risen(0.1) {
			c.past.Excess = c.excess()
		}
		hasPast := c.ID != scanned() || c.past.Strikes > 0 // each scan finds other networks
		if o != nil || hasPast && len(next.Pasts) < pastsMax && max(c.Users, c.past.Users) >= 1 {
			next.Pasts = append(next.Pasts, c.past)
		}
	}
	if c := s.worstNew(all); c != nil && len(next.Outages) < outagesMax {
		o := Outage{ID: c.ID, Silent: c.Silent > c.Unserved, Size: c.Users, Of: c.Users + c.others.Users}
		if c.Kind == App {
			o.Of = c.Users
		}
		next.Outages = append(next.Outages, o.update(c, &in))
	}
	next.Blocks = next.scan(in.Tables, all)
	if o := next.outage(scanned()); o != nil {
		next.Blocks = extend(s.Blocks, next.Blocks)
		o.Label = nameBlocks(next.Blocks)
	}
	return next
}

// Hurt returns how many users of an application are silent or unserved beyond the usual, and how many users it usually
// has. For "", it describes the fleet, and includes the missing victims of all outages. It needs a result of Next.
func (s *State) Hurt(app string) (hurt, of float64) {
	id := ID{App, app}
	if app == "" {
		id.Kind = Fleet
		var own, shared float64
		for _, o := range s.Outages {
			own += o.Hurt * (1 - o.Shared)
			shared = max(shared, o.Hurt*o.Shared)
		}
		hurt = own + shared
	}
	for _, p := range s.Pasts {
		if p.ID == id {
			return max(hurt, p.Excess), p.Users
		}
	}
	return 0, 0
}

// compare adds up the tables. It returns the cohorts that are listed or have a past: first the fleet, then those in
// trouble, and then the others by their size.
func (s *State) compare(tables []Table) (all []*comparison) {
	fleet := &Row{ID: ID{Kind: Fleet}}
	rows := map[ID]*Row{fleet.ID: fleet}
	pasts := map[ID]Past{}
	for _, p := range s.Pasts {
		p.Excess = 0
		pasts[p.ID] = p
		rows[p.ID] = cmp.Or(rows[p.ID], &Row{ID: p.ID})
	}
	for _, t := range tables {
		for _, r := range t.Rows {
			sum := cmp.Or(rows[r.ID], &Row{ID: r.ID})
			sum.add(&r, 1)
			sum.Victims = pushdapi.AddToSketch(sum.Victims, r.Victims...)
			rows[r.ID] = sum
		}
	}
	var rest []*comparison
	for _, r := range largestFirst(rows) {
		// A new cohort, such as a new release of the clients, is expected to be like the fleet.
		c := &comparison{Row: *r, others: *fleet, past: cmp.Or(pasts[r.ID], Past{ID: r.ID, Troubled: pasts[fleet.ID].Troubled})}
		c.others.add(r, -1)
		if r.Kind != Fleet && r.Kind != Transport { // these two must tell an outage of all WebSockets from one of all users
			c.extrapolate()
			c.others.extrapolate()
		}
		switch {
		case r == fleet:
			all = slices.Insert(all, 0, c)
		case c.inTrouble(0):
			all = append(all, c)
		default:
			rest = append(rest, c)
		}
	}
	return append(all, rest...)
}

// bestScore returns the highest score of the cohorts with an outage.
func (s *State) bestScore(all []*comparison) (best float64) {
	for _, c := range all {
		if s.outage(c.ID) != nil {
			best = max(best, c.score())
		}
	}
	return best
}

// worstNew returns the cohort for the next outage, or nil. One outage shows in many cohorts, so a cohort counts only if
// it has victims of its own, or describes the known victims clearly better.
func (s *State) worstNew(all []*comparison) (worst *comparison) {
	best := s.bestScore(all)
	for _, c := range all {
		if c.past.Strikes >= LastingSteps && (c.inTrouble(c.Explained) || c.score() > 1.1*best) && (worst == nil || c.score() > worst.score()) {
			worst = c
		}
	}
	return worst
}

// redundant returns a cohort whose outage is better described by another, or nil.
func (s *State) redundant(all []*comparison) (weakest *comparison) {
	limit := s.bestScore(all)
	for _, c := range all {
		if s.outage(c.ID) != nil && c.risen(0.5) && c.Explained >= 0.75*c.troubled() && c.score() < limit {
			weakest = c
			limit = c.score()
		}
	}
	return weakest
}

// update returns the outage after one more step. The sockets of silent clients close after a while, so the end of the
// silence proves nothing. Half of the users must be back: the same users anywhere, or others in the cohort.
func (o Outage) update(c *comparison, in *Input) Outage {
	excess := max(0, c.troubled()-c.past.Troubled*c.Users)
	if excess >= o.Peak {
		o.Peak = excess
		o.Worst = c.now(0).Ratio()
		o.Usual = c.past.Troubled
		o.Elsewhere = c.elsewhere().Ratio()
	}
	if c.risen(0.5) {
		o.Shared = min(1, c.Explained/max(1, c.troubled()))
		o.Size = max(o.Size, c.troubled())
	}
	if c.risen(0.5) && len(c.Victims) >= len(o.Awaited) {
		o.Awaited = c.Victims
		o.Victims = len(c.Victims)
	}
	o.Awaited = slices.DeleteFunc(slices.Clone(o.Awaited), func(user uint32) bool {
		return slices.ContainsFunc(in.Tables, func(t Table) bool { return slices.Contains(t.Back, user) })
	})
	missing := min(o.Peak, o.Size*(1-o.Usual)-c.served())
	if o.Victims > 0 {
		missing = min(missing, o.Peak*float64(len(o.Awaited))/float64(o.Victims))
	}
	o.Hurt = max(excess, missing)
	deserted := c.Kind == Node && c.served() < 1 && slices.Contains(in.Taking, c.Name) // other nodes say nothing about it
	o.Calm++
	if c.risen(0.5) || missing > o.Peak/2 || deserted {
		o.Calm = 0
	}
	return o
}
