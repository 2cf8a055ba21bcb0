// Package dispatch tells clients where to connect. Every node gives the same answer for a
// user without asking anybody: the user's owner comes first, and the other nodes are ranked by a hash
// of both names (weighted rendezvous hashing), so that few users move when a node goes.
package dispatch

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/pushfleet/pushfleet/pushd/memory/keyed"
)

// Card is what a node tells the others of itself.
type Card struct {
	Node   string   `json:"node"`
	URLs   []string `json:"urls"`
	Region string   `json:"region,omitempty"`
	Weight float64  `json:"weight"` // 0: it takes nobody
	Load   float64  `json:"load"`   // share of its connections or processors in use, whichever is more
	Conns  int64    `json:"conns"`
	// LoginWait is the seconds in which the node expects to serve the logins that wait there.
	LoginWait float64 `json:"login_wait,omitempty"`
}

// Differs reports whether the cards send a different share of the clients to their node.
func (c *Card) Differs(other *Card) bool { return c.share() != other.share() }

// share is the weight, halved with each tenth of load from 70 % on. Below that, and within
// a tenth, load moves nobody.
func (c *Card) share() float64 {
	return math.Ldexp(c.Weight, -max(0, int(min(c.Load, 1)*10)-6))
}

// choices is how many nodes a client is told of.
const choices = 3

// board is the nodes that take clients. It does not change.
type board []entry

type entry struct {
	seed  uint64
	share float64
	*Card
}

func hash(name string) uint64 {
	var k keyed.Key // the same on all nodes
	return k.Sum([]byte(name))
}

// newBoard has nodes of one region stand together.
func newBoard(cards []Card) (b board) {
	for _, c := range cards {
		if c.Weight > 0 && len(c.URLs) > 0 {
			b = append(b, entry{hash(c.Node), c.share(), &c})
		}
	}
	slices.SortFunc(b, func(x, y entry) int { return cmp.Compare(x.Region, y.Region) })
	return b
}

// pick returns the nodes for a user, the best first: those of the region, and last at least
// one of another. owner is the node that owns the user, or empty.
func (b board) pick(user, region, owner string) []*Card {
	from := sort.Search(len(b), func(i int) bool { return b[i].Region >= region })
	to := sort.Search(len(b), func(i int) bool { return b[i].Region > region })
	h := hash(user)
	near, far := best(h, b[from:to]), best(h, b[:from], b[to:])
	if c := b[from:to].prefer(owner, h); c != nil {
		near = slices.Insert(slices.DeleteFunc(near, func(other *Card) bool { return other == c }), 0, c)
		near = near[:min(len(near), choices)]
	}
	if len(far) > 0 {
		near = near[:min(len(near), choices-1)]
	}
	return append(near, far[:min(len(far), choices-len(near))]...)
}

// prefer returns the user's owner, because a message then takes one hop less. An owner with a smaller
// share than others gets only a part of its users, so that the shares still hold.
func (b board) prefer(owner string, user uint64) *Card {
	i := slices.IndexFunc(b, func(e entry) bool { return e.Node == owner })
	if i < 0 {
		return nil
	}
	largest := slices.MaxFunc(b, func(x, y entry) int { return cmp.Compare(x.share, y.share) }).share
	if float64(user>>40)/(1<<24)*largest >= b[i].share {
		return nil
	}
	return b[i].Card
}

// best draws for each node a waiting time with its share as the rate; the shortest win.
func best(user uint64, parts ...board) []*Card {
	cards, times, last := make([]*Card, 0, choices+1), make([]float64, 0, choices+1), math.Inf(1)
	for _, b := range parts {
		for i := range b {
			hi, lo := bits.Mul64(user^b[i].seed, bits.RotateLeft64(user, 32)+b[i].seed)
			u := float64(int64((hi^lo)>>11)) / (1 << 53)
			if u >= last*b[i].share { // the logarithm is no less
				continue
			}
			t := -math.Log(1-u) / b[i].share
			at, _ := slices.BinarySearch(times, t)
			if cards, times = slices.Insert(cards, at, b[i].Card), slices.Insert(times, at, t); len(cards) >= choices {
				cards, times, last = cards[:choices], times[:choices], times[choices-1]
			}
		}
	}
	return cards
}

// urls are the first address of each of a user's nodes, then their second ones: a node that
// is down is likelier than a port that is blocked.
func (b board) urls(user, region, owner string) (urls []string) {
	cards := b.pick(user, region, owner)
	for i := range URLsMax {
		for _, c := range cards {
			if i < len(c.URLs) && !slices.Contains(urls, c.URLs[i]) {
				urls = append(urls, c.URLs[i])
			}
		}
	}
	return urls
}

// lacking are the nodes with fewer connections than their weight asks for, weighed by how many.
func lacking(cards []Card) []Card {
	var conns, weight float64
	cards = slices.DeleteFunc(slices.Clone(cards), func(c Card) bool { return c.Weight <= 0 })
	for _, c := range cards {
		conns, weight = conns+float64(c.Conns), weight+c.Weight
	}
	for i, c := range cards {
		cards[i].Weight = conns*c.Weight/weight - float64(c.Conns)
	}
	return cards
}
