package storeplan

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// with returns the next revision of a record, in which a shard has a new value. It returns record itself, which may
// be nil, if nothing changes.
func with(record *keeperapi.Stores, store keeperapi.Store, newID func() string) *keeperapi.Stores {
	store = normal(store)
	if reflect.DeepEqual(record.Of(store.Shard), store) {
		return record
	}
	next := revise(record, newID)
	next.Shards = slices.DeleteFunc(next.Shards, func(s keeperapi.Store) bool { return s.Shard == store.Shard })
	next.Shards = append(next.Shards, store)
	slices.SortFunc(next.Shards, func(a, b keeperapi.Store) int { return cmp.Compare(a.Shard, b.Shard) })
	return next
}

// revise returns a copy of a record with the next revision.
func revise(record *keeperapi.Stores, newID func() string) *keeperapi.Stores {
	next := *cmp.Or(record, &keeperapi.Stores{})
	if next.ID == "" {
		next.ID = newID()
	}
	next.Revision++
	next.Shards = slices.Clone(next.Shards)
	return &next
}

// normal returns a copy of a store whose lists are sorted, and nil if they are empty.
func normal(s keeperapi.Store) keeperapi.Store {
	byNode := func(a, b keeperapi.Replica) int { return cmp.Compare(a.Node, b.Node) }
	s.Replicas = slices.SortedFunc(slices.Values(s.Replicas), byNode)
	s.Former = slices.SortedStableFunc(slices.Values(s.Former), byNode)
	s.Claims = slices.Compact(slices.Sorted(slices.Values(s.Claims)))
	s.Joining = slices.Sorted(slices.Values(s.Joining))
	return s
}

// Newer returns the later of two records. It returns have if other is not a revision of the same record, unless have is
// empty. Either may be nil.
func Newer(have, other *keeperapi.Stores) *keeperapi.Stores {
	switch {
	case other == nil || other.Revision == 0:
		return have
	case have == nil || have.Revision == 0 || have.ID == other.ID && other.Revision > have.Revision:
		return other
	}
	return have
}

// WithWrites raises Replica.Writes to the values for each directory. It returns record itself if none is higher.
func WithWrites(record *keeperapi.Stores, writes map[string]uint64) *keeperapi.Stores {
	if record == nil {
		return nil
	}
	next, changed := *record, false
	next.Shards = slices.Clone(next.Shards)
	for i := range next.Shards {
		replicas := slices.Clone(next.Shards[i].Replicas)
		for j, r := range replicas {
			if writes[r.Dir] > r.Writes {
				replicas[j].Writes = writes[r.Dir]
				changed = true
			}
		}
		next.Shards[i].Replicas = replicas
	}
	if !changed {
		return record
	}
	return &next
}

// WithClaims adds the store nodes of an earlier release, by name with their shard, to the shards that have no record.
func WithClaims(record *keeperapi.Stores, claims map[string]string, newID func() string) *keeperapi.Stores {
	for _, node := range slices.Sorted(maps.Keys(claims)) {
		store := record.Of(claims[node])
		if Undecided(store) && len(store.Claims) < keeperapi.PeersMax {
			store.Claims = append(slices.Clone(store.Claims), node)
			record = with(record, store, newID)
		}
	}
	return record
}

// Limits of keeperapi.Stores.Losses. A node stops reporting a loss once it is recorded, so old entries are only history.
const (
	lossesMax = 64
	lossIDMax = 128
)

// withLosses records the losses that nodes report. Each begins a generation with the same replicas, so that every
// client gets a gap after the last message that the replaced directory has confirmed.
func withLosses(record *keeperapi.Stores, f *Fleet) *keeperapi.Stores {
	for _, n := range f.Nodes {
		store := record.Of(n.Shard)
		if n.Loss == "" || len(n.Loss) > lossIDMax || n.Silent || store.Copies == 0 || record.HasLoss(n.Loss) {
			continue
		}
		own, _ := store.On(n.Name)
		unopened := store.Generation > 1 && own.From != "" && own.Filling == 0 && store.Source == "" // its own gap is still to come
		if !unopened {
			store.Generation++
		}
		record = revise(with(record, store, f.NewID), f.NewID)
		kept := record.Losses[max(0, len(record.Losses)+1-lossesMax):]
		record.Losses = append(slices.Clone(kept), keeperapi.Loss{ID: n.Loss, Node: n.Name, Shard: n.Shard, Generation: store.Generation})
	}
	return record
}

// Supersede sets keeperapi.Stores.Supersedes.
func Supersede(record *keeperapi.Stores, newID func() string) *keeperapi.Stores {
	next := revise(record, newID)
	next.Supersedes = true
	return next
}
