package cohort

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// This file says what the victims of an incident have in common. It decides nothing.

// Victims returns the main cohorts of the users who have a failure on a node. connected is the node's sample, by hash.
func Victims(node string, failure *pushdapi.Series, connected map[uint32]pushdapi.SampledUser) (main []Row) {
	rows, weight := map[ID]*Row{}, pushdapi.SketchCount(failure.Users)/float64(max(1, len(failure.Users)))
	for _, hash := range failure.Users {
		u, at := connected[hash], node
		if i := slices.IndexFunc(failure.Victims, func(v pushdapi.SampledUser) bool { return v.Hash == hash }); i >= 0 && (u.Weight == 0 || failure.Victims[i].Addr.IsValid()) {
			u = failure.Victims[i]
		}
		if !u.Addr.IsValid() { // the node has only taken a report
			at = ""
		}
		for _, id := range new(State).cohortsOf(&u, at) {
			rows[id] = cmp.Or(rows[id], &Row{ID: id})
			rows[id].Users += weight
		}
	}
	for _, r := range largestFirst(rows) {
		if 4*r.Users >= rows[ID{Kind: Fleet}].Users {
			main = append(main, *r)
		}
	}
	return main
}

// Common names the cohorts that have most of some victims, and far fewer of the served users. It returns "" for none.
func Common(victims []Row, tables []Table) string {
	hurt, served, everyone := map[ID]*Row{}, map[ID]float64{}, ID{Kind: Fleet}
	for _, r := range victims {
		hurt[r.ID] = &Row{ID: r.ID, Users: r.Users + cmp.Or(hurt[r.ID], &Row{}).Users}
	}
	for _, t := range tables {
		for _, r := range t.Rows {
			served[r.ID] += r.served()
		}
	}
	shares := func(r *Row) (own, others chance.Share) {
		return chance.Share{Part: r.Users, Of: hurt[everyone].Users}, chance.Share{Part: served[r.ID], Of: served[everyone]}
	}
	lead := func(r *Row) float64 {
		own, others := shares(r)
		return own.Ratio() - others.Ratio()
	}
	rows := largestFirst(hurt)
	slices.SortStableFunc(rows, func(a, b *Row) int { return cmp.Or(cmp.Compare(lead(b), lead(a)), cmp.Compare(b.bits(), a.bits())) })
	var texts []string
	named := map[string]bool{App: true} // each incident names its application
	for _, r := range rows {
		_, isAddress := r.proxy() // the tables omit an address that its network describes
		if own, others := shares(r); !named[r.Kind] && (!isAddress || others.Part > 0) && own.Ratio() >= 0.75 && own.Exceeds(others, chance.Threshold{Excess: fleetExcess, Z: zMin / 2}) {
			named[r.Kind] = true
			texts = append(texts, fmt.Sprintf("%s of them are users%s, but %s of the served users", units.Percent(100*own.Ratio()), whose(r.ID), units.Percent(100*others.Ratio())))
		}
	}
	return strings.Join(texts, "; ")
}

// bits returns the length of a network's prefix, so that the smaller of two equal networks is named.
func (id ID) bits() int {
	network, _ := netip.ParsePrefix(id.Name) // other cohorts get -1
	return network.Bits()
}
