package routing

import "slices"

// grouping collects items by member, in the order of their first appearance.
type grouping[T any] struct {
	groups []group[T]
	index  map[*peer]int // only for more than a few groups
	size   int           // the initial capacity of a group
}

// shareOf is a capacity that usually holds one member's part of n messages.
func (ps *peers) shareOf(n int) int { return min(n, 1+n*5/4/len(ps.sorted)) }

type group[T any] struct {
	peer  *peer
	items []T
}

func (g *grouping[T]) add(p *peer, item T) {
	const few = 8
	i, found := g.index[p]
	if g.index == nil {
		i = slices.IndexFunc(g.groups, func(g group[T]) bool { return g.peer == p })
		found = i >= 0
	}
	if !found {
		i, g.groups = len(g.groups), append(g.groups, group[T]{p, make([]T, 0, g.size)})
		if i == few {
			g.index = map[*peer]int{}
			for k := range i {
				g.index[g.groups[k].peer] = k
			}
		}
		if i >= few {
			g.index[p] = i
		}
	}
	g.groups[i].items = append(g.groups[i].items, item)
}
