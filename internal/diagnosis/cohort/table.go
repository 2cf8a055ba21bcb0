// Package cohort finds the parts of a fleet's users that fare far worse than both the other users and their own past.
// A cohort is the users of one node, application, network, proxy, client version or transport. Each node sums up its
// sample of users in a Table, and State.Next compares the tables' sums. The package does no I/O and reads no clock.
package cohort

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
)

// The kinds of cohorts.
const (
	Fleet     = "fleet" // all users
	Node      = "node"
	App       = "application"
	Network   = "network"
	Client    = "client"
	Transport = "transport"
)

const (
	rowsMax    = 32 // of each kind in a Table, because clients choose their names and addresses
	victimsMax = 16 // in a Row
	sharersMin = 3  // sampled users of a node, from which an address may be a proxy
)

// ID names a cohort.
type ID struct {
	Kind string `json:"kind"`
	Name string `json:"name,omitempty"`
}

func (id ID) String() string { return strings.TrimSpace(id.Kind + " " + id.Name) }

// proxy returns the address of a cohort that is a network of one address.
func (id ID) proxy() (addr netip.Addr, ok bool) {
	if id.Kind != Network {
		return addr, false
	}
	prefix, err := netip.ParsePrefix(id.Name)
	return prefix.Addr(), err == nil && prefix.IsSingleIP()
}

func compareIDs(a, b ID) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(b.Name, a.Name)) }

// Row counts the users of a cohort. The numbers are estimated from a sample.
type Row struct {
	ID
	Users     float64          `json:"users"`
	Silent    float64          `json:"silent,omitempty"`
	Unserved  float64          `json:"unserved,omitempty"`
	Explained float64          `json:"explained,omitempty"` // the troubled users who also belong to another cohort with an outage
	Squares   float64          `json:"squares"`             // the sum of the squared weights
	Victims   pushdapi.Numbers `json:"victims,omitempty"`   // the hashes of some troubled users, if the cohort has an outage

	// Pinged counts the users with a WebSocket, and those of them who are troubled.
	Pinged  chance.Share `json:"pinged,omitzero"`
	Polling float64      `json:"polling,omitempty"` // the users with long polls

	Answering float64 `json:"answering,omitempty"` // the served users who have answered a ping
}

func (r *Row) troubled() float64 { return r.Silent + r.Unserved }
func (r *Row) served() float64   { return r.Users - r.troubled() }

// add adds another row, or subtracts it if sign is -1.
func (r *Row) add(other *Row, sign float64) {
	r.Users += sign * other.Users
	r.Silent += sign * other.Silent
	r.Unserved += sign * other.Unserved
	r.Explained += sign * other.Explained
	r.Squares += sign * other.Squares
	r.Pinged.Part += sign * other.Pinged.Part
	r.Polling += sign * other.Polling
	r.Pinged.Of += sign * other.Pinged.Of
	r.Answering += sign * other.Answering
}

// extrapolate assumes that the other transports fare no better than the WebSockets, if those are the majority and seem
// far worse. Only a ping shows that a client does not read, so the others would dilute an outage.
func (r *Row) extrapolate() {
	rest := r.share(r.troubled()-r.Pinged.Part, r.Users-r.Pinged.Of)
	if 2*r.Pinged.Of < r.Users || !r.share(r.Pinged.Part, r.Pinged.Of).Exceeds(rest, chance.Threshold{Excess: fleetExcess, Z: zMin / 2}) {
		return
	}
	factor := r.Pinged.Ratio() * r.Users / r.troubled()
	r.Silent *= factor
	r.Unserved *= factor
	r.Explained *= factor
	r.Squares *= factor // the sample has not grown
}

// share scales a part of some users down to the effective size of the row's sample (Kish's formula).
func (r *Row) share(part, of float64) chance.Share {
	scale := r.Users / max(r.Squares, r.Users, 1)
	return chance.Share{Part: scale * part, Of: scale * of}
}

// Table describes the users of one node.
type Table struct {
	Rows []Row            `json:"rows,omitempty"` // the largest cohorts of each kind, and those with an outage
	Back pushdapi.Numbers `json:"back,omitempty"` // the victims of outages whom the node serves

	Sites Sites `json:"sites,omitempty"`
}

// networksOf returns the networks of an address: first one of the size of a site, and then one of a provider. A private
// address is also a network by itself, because it may be a proxy. A shared public address is more likely an office,
// whose laptops close together.
func networksOf(addr netip.Addr) (all []ID) {
	if !addr.IsValid() {
		return nil
	}
	lengths := []int{48, 32}
	if addr.Is4() {
		lengths = []int{24, 16}
	}
	if addr.IsPrivate() || addr.IsLoopback() {
		lengths = append(lengths, addr.BitLen())
	}
	for _, bits := range lengths {
		all = append(all, ID{Network, netip.PrefixFrom(addr, bits).Masked().String()})
	}
	return all
}

// cohortsOf returns the cohorts of a user.
func (s *State) cohortsOf(u *pushdapi.SampledUser, node string) []ID {
	all := []ID{{Node, node}, {App, u.App}, {Client, u.Client}, {Transport, u.Transport}}
	all = append(all, networksOf(u.Addr.Unmap())...)
	if u.Proxy.IsValid() {
		all = append(all, ID{Network, netip.PrefixFrom(u.Proxy, u.Proxy.BitLen()).String()})
	}
	if slices.ContainsFunc(s.Blocks, func(network netip.Prefix) bool { return network.Contains(u.Addr.Unmap()) }) {
		all = append(all, scanned())
	}
	return append(slices.DeleteFunc(all, func(id ID) bool { return id.Name == "" }), ID{Kind: Fleet})
}

// Table sums up a node's sample for the next call of Next.
func (s *State) Table(node string, users []pushdapi.SampledUser) (t Table) {
	rows, fleetUsers := map[ID]*Row{}, max(s.Usual().Users, float64(len(users)))
	t.Sites = Sites{}
	for i := range users {
		u := &users[i]
		if u.State == pushdapi.UserServed && slices.ContainsFunc(s.Outages, func(o Outage) bool { return slices.Contains(o.Awaited, u.Hash) }) {
			t.Back = append(t.Back, u.Hash)
		}
		t.Sites.add(u, fleetUsers)
		ids := s.cohortsOf(u, node)
		for _, id := range ids {
			if rows[id] == nil {
				rows[id] = &Row{ID: id}
			}
			s.count(rows[id], u, ids)
		}
	}
	maps.DeleteFunc(rows, func(id ID, r *Row) bool { // an address of few users, or one that its site already describes
		addr, ok := id.proxy()
		return ok && s.outage(id) == nil && (r.Users*r.Users < sharersMin*r.Squares || r.Users == cmp.Or(rows[networksOf(addr)[0]], &Row{}).Users)
	})
	listed := map[string]int{}
	for _, r := range largestFirst(rows) {
		listed[r.Kind]++
		if listed[r.Kind] <= rowsMax || r.ID == scanned() || s.outage(r.ID) != nil {
			t.Rows = append(t.Rows, *r)
		}
	}
	return t
}

// count adds a user to the row of one of the user's cohorts.
func (s *State) count(r *Row, u *pushdapi.SampledUser, cohorts []ID) {
	r.Users += u.Weight
	r.Squares += u.Weight * u.Weight
	if u.Transport == "poll" {
		r.Polling += u.Weight
	}
	if u.Transport == "ws" {
		r.Pinged.Of += u.Weight
		if u.State != pushdapi.UserServed {
			r.Pinged.Part += u.Weight
		}
	}
	switch u.State {
	case pushdapi.UserServed:
		if u.Answered {
			r.Answering += u.Weight
		}
		return
	case pushdapi.UserSilent:
		r.Silent += u.Weight
	case pushdapi.UserUnserved:
		r.Unserved += u.Weight
	}
	if slices.ContainsFunc(cohorts, func(id ID) bool { return id != r.ID && s.outage(id) != nil }) {
		r.Explained += u.Weight
	}
	if s.outage(r.ID) != nil { // the lowest hashes are in the samples of all nodes
		r.Victims = pushdapi.AddToSketch(r.Victims, u.Hash)
		r.Victims = r.Victims[:min(len(r.Victims), victimsMax)]
	}
}

func largestFirst(rows map[ID]*Row) []*Row {
	return slices.SortedFunc(maps.Values(rows), func(a, b *Row) int { return cmp.Or(cmp.Compare(b.Users, a.Users), compareIDs(a.ID, b.ID)) })
}
