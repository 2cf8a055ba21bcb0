package cohort

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"
	"sort"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
)

// A carrier's users may be in a network of any size, or in many small ones. The scan divides the address space into
// blocks whose users fare alike. The worst blocks together become one cohort, which is then compared like any other.

const (
	scannedUsers = 2048 // in the sample of the whole fleet
	blocksMax    = 64
	splitCost    = 2.5  // the log-likelihood that a division must gain, so that chance seldom causes one
	scannedShare = 0.04 // of all users, who must be in trouble; fewer may be some offices that go home
)

// scanned returns the ID of the cohort whose networks are State.Blocks.
func scanned() ID { return ID{Network, "blocks"} }

// Sites has the number of sampled users in each /24 or /48, and the number of those in trouble.
type Sites map[netip.Prefix][2]int

// add counts a user who is in the sample of the whole fleet.
func (sites Sites) add(u *pushdapi.SampledUser, fleetUsers float64) {
	if !u.Addr.IsValid() || float64(u.Hash)*fleetUsers > scannedUsers*math.MaxUint32 {
		return
	}
	site := siteOf(u.Addr.Unmap())
	counts := sites[site]
	counts[0]++
	if u.State != pushdapi.UserServed {
		counts[1]++
	}
	sites[site] = counts
}

func siteOf(addr netip.Addr) netip.Prefix {
	if addr.Is4() {
		return netip.PrefixFrom(addr, 24).Masked()
	}
	return netip.PrefixFrom(addr, 48).Masked()
}

// block is a network, with the share of its users who are in trouble.
type block struct {
	network netip.Prefix
	chance.Share
}

// scan returns the networks in which most users are in trouble, the largest first. It leaves out the networks that are
// in trouble as cohorts of their own. all begins with the fleet.
func (s *State) scan(tables []Table, all []*comparison) []netip.Prefix {
	fleet := all[0]
	var known []netip.Prefix
	for _, c := range all {
		if network, err := netip.ParsePrefix(c.Name); c.Kind == Network && err == nil && (c.inTrouble(0) || s.outage(c.ID) != nil) {
			known = append(known, network)
		}
	}
	var sampled, troubled float64
	sums := map[netip.Prefix]block{}
	for _, t := range tables {
		for site, counts := range t.Sites {
			sampled += float64(counts[0])
			if site.IsValid() && site == siteOf(site.Addr()) && !slices.ContainsFunc(known, site.Overlaps) {
				sums[site] = block{site, sums[site].Plus(chance.Share{Part: float64(counts[1]), Of: float64(counts[0])})}
			}
		}
	}
	blocks := worstBlocks(sums, fleet.past.Troubled)
	var networks []netip.Prefix
	for _, b := range blocks {
		troubled += b.Part * fleet.Users / sampled
		networks = append(networks, b.network)
	}
	// When most users leave, the silent clients that stay raise the shares, but their number does not grow.
	if troubled < scannedShare*fleet.Users || fleet.excess() < troubled/2 {
		return nil
	}
	return networks
}

func worstBlocks(sums map[netip.Prefix]block, usual float64) []block {
	sites := slices.SortedFunc(maps.Values(sums), func(a, b block) int { return a.network.Addr().Compare(b.network.Addr()) })
	v6 := sort.Search(len(sites), func(i int) bool { return sites[i].network.Addr().Is6() })
	low, _ := divide(sites[:v6])
	high, _ := divide(sites[v6:])
	blocks := slices.DeleteFunc(slices.Concat(low, high), func(b block) bool { return b.Ratio()-usual < networkExcess*(1-usual) })
	slices.SortStableFunc(blocks, func(a, b block) int { return cmp.Compare(b.Part, a.Part) })
	return blocks[:min(len(blocks), blocksMax)]
}

// divide returns the blocks that describe some sorted sites of one address family at the lowest cost, which is their
// negative log-likelihood plus splitCost for each division.
func divide(sites []block) (blocks []block, cost float64) {
	switch len(sites) {
	case 0:
		return nil, 0
	case 1:
		return sites, sites[0].Entropy()
	}
	whole, firstHalf := block{network: sites[0].network}, sites[0].network
	for !whole.network.Contains(sites[len(sites)-1].network.Addr()) {
		firstHalf = whole.network
		whole.network = netip.PrefixFrom(firstHalf.Addr(), firstHalf.Bits()-1).Masked()
	}
	for _, site := range sites {
		whole.Share = whole.Plus(site.Share)
	}
	middle := sort.Search(len(sites), func(i int) bool { return !firstHalf.Contains(sites[i].network.Addr()) })
	low, lowCost := divide(sites[:middle])
	high, highCost := divide(sites[middle:])
	if divided := lowCost + highCost + splitCost; divided < whole.Entropy() {
		return slices.Concat(low, high), divided
	}
	return []block{whole}, whole.Entropy()
}

// extend adds the networks of a new scan to those of an outage, which must not lose the networks of its victims.
func extend(known, found []netip.Prefix) []netip.Prefix {
	for _, network := range found {
		if len(known) < blocksMax && !slices.ContainsFunc(known, func(k netip.Prefix) bool { return k.Overlaps(network) && k.Bits() <= network.Bits() }) {
			known = append(slices.DeleteFunc(slices.Clone(known), network.Overlaps), network)
		}
	}
	return known
}
