package storeplan

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Reconcile returns the next record. It returns record itself, which may be nil, if the fleet needs no change.
func Reconcile(record *keeperapi.Stores, f *Fleet) *keeperapi.Stores {
	if f.Partial {
		return record
	}
	record = withLosses(record, f)
	names := map[string]bool{}
	for _, name := range record.Nodes() {
		names[name] = true
	}
	for _, n := range f.Nodes {
		names[n.Shard] = true
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		s := shard{f, name}
		store := normal(record.Of(name))
		store = s.identify(store)
		store = s.dropLost(store)
		switch store.Copies {
		case 0:
			store = s.begin(store)
		case 1:
			store = s.stepSingle(store)
		default:
			store = s.stepReplicated(store, revise(record, func() string { return "" }).Revision)
		}
		record = with(record, store, f.NewID)
	}
	return record
}

// identify records the directories of the replicas as they start, and as their nodes are upgraded or downgraded.
func (s shard) identify(store keeperapi.Store) keeperapi.Store {
	for i, r := range store.Replicas {
		// A node that was chosen twice in a row may have started the directory of the first choice.
		n, _ := s.node(r.Node)
		if r.From != "" && !n.unlabelled() && slices.ContainsFunc(store.Former, func(former keeperapi.Replica) bool { return former.Dir == n.Dir }) {
			store.Replicas[i].From = n.Dir
		}
	}
	for _, n := range s.working(store) {
		i := slices.IndexFunc(store.Replicas, func(r keeperapi.Replica) bool { return r.Node == n.Name })
		r := &store.Replicas[i]
		switch {
		case StateOf(*r, n.StoreOffer) == Chosen:
		case r.Dir != n.Dir:
			*r = existing(n)
		case n.Complete >= r.Filling:
			r.From, r.Filling = "", 0
		default:
			r.From = ""
		}
	}
	return store
}

// dropLost takes removed nodes out of the record, and ends a store of which no data is left. Silence is no evidence.
func (s shard) dropLost(store keeperapi.Store) keeperapi.Store {
	if store.Copies == 0 {
		return store
	}
	before := store
	store.Replicas = slices.DeleteFunc(slices.Clone(store.Replicas), func(r keeperapi.Replica) bool { return s.Removed[r.Node] })
	emptied := false
	for _, r := range store.Replicas {
		if r.Filling > 0 || store.Source != "" && r.Node != store.Source { // it has no more than a part of the messages
			continue
		}
		n, running := s.node(r.Node)
		if !running || n.Silent || n.unlabelled() || StateOf(r, n.StoreOffer) != Missing {
			return store
		}
		emptied = emptied || n.Inbox > 0 && !n.Restoring
	}
	ended := end(before)
	ended.Emptied = emptied
	return ended
}

// end returns the record of a shard that no longer has a store.
func end(store keeperapi.Store) keeperapi.Store {
	former := slices.DeleteFunc(slices.Clone(store.Former), func(r keeperapi.Replica) bool { return r.Generation+formerMax < store.Generation })
	for _, r := range store.Replicas {
		former = append(former, keeperapi.Replica{Node: r.Node, Dir: r.Dir, Writes: r.Writes, Filling: r.Filling, Generation: store.Generation})
	}
	return keeperapi.Store{Shard: store.Shard, Generation: store.Generation, Former: former}
}

// formerMax limits the earlier generations whose replicas are remembered.
const formerMax = 8

// begin gives a shard without a store the one that the fleet already has, or else a new one.
func (s shard) begin(store keeperapi.Store) keeperapi.Store {
	if slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Silent && n.Shard == s.name && n.Inbox > 0 }) {
		return store
	}
	absent := slices.DeleteFunc(store.Claims, func(name string) bool {
		_, running := s.node(name)
		return running || s.Removed[name]
	})
	if external := s.offering(func(n Node) bool { return n.External }); len(external) > 0 {
		return keeperapi.Store{Shard: store.Shard, Generation: store.Generation, Former: store.Former, Claims: namesOf(external)}
	}
	found := slices.DeleteFunc(s.unrecorded(), func(nodes []Node) bool {
		return store.Emptied || store.Generation > 0 && !keepsPositions(store, nodes[0])
	})
	conflicted := store.Conflict
	store.Claims, store.Conflict = absent, len(found) > 1 || conflicted && len(absent) > 0
	switch {
	case store.Conflict:
		store.Claims = append(absent, namesOf(slices.Concat(found...))...)
	case len(found) == 1 && conflicted:
		return withGap(adopt(store, found[0]))
	case len(found) == 1:
		return adopt(store, found[0])
	case len(absent) == 0:
		free := func(former bool) []Node {
			return s.offering(func(n Node) bool {
				return s.assigned(n.Name) && (n.Data == keeperapi.DataNone || n.mayReplicate()) && former == slices.ContainsFunc(store.Former, func(r keeperapi.Replica) bool { return r.Node == n.Name })
			})
		}
		return s.create(store, append(free(true), free(false)...))
	}
	return store
}

// keepsPositions reports whether a node's data can begin a generation. An outdated copy or one replica of three cannot,
// because it would give new messages the positions of messages that it lacks.
func keepsPositions(ended keeperapi.Store, n Node) bool {
	return !isOutdated(ended, n) && n.Data != keeperapi.DataReplica
}

func isOutdated(ended keeperapi.Store, n Node) bool {
	return slices.ContainsFunc(ended.Former, func(r keeperapi.Replica) bool { return StateOf(r, n.StoreOffer) == Outdated })
}

// withGap skips the first generation, which alone gives clients no gap.
func withGap(store keeperapi.Store) keeperapi.Store {
	store.Generation = max(store.Generation, 2)
	return store
}

// unrecorded returns the nodes of each store that the running nodes have.
func (s shard) unrecorded() (stores [][]Node) {
	growing := false
	for _, n := range s.offering(func(n Node) bool { return n.Data == keeperapi.DataSingle || n.Data == keeperapi.DataGrowing }) {
		stores = append(stores, []Node{n})
		growing = growing || n.Data == keeperapi.DataGrowing
	}
	// Fewer than three replicas beside a single store wait for it to grow, or were left behind when it shrank.
	replicas := s.offering(func(n Node) bool { return n.Data == keeperapi.DataReplica })
	if len(replicas) >= replicated && !growing || len(replicas) > 0 && len(stores) == 0 {
		stores = append(stores, replicas[:min(len(replicas), replicated)])
	}
	return stores
}

// adopt begins a generation with the data that the nodes have.
func adopt(store keeperapi.Store, nodes []Node) keeperapi.Store {
	next := keeperapi.Store{Shard: store.Shard, Generation: store.Generation + 1, Former: store.Former, Copies: 1}
	for _, n := range nodes {
		next.Replicas = append(next.Replicas, existing(n))
	}
	next.Shrinking = nodes[0].Joined && nodes[0].Data == keeperapi.DataGrowing // its growth was to other replicas
	if nodes[0].Data == keeperapi.DataReplica {
		next.Copies, next.Adopting = replicated, len(nodes) < replicated
	}
	return next
}

// create begins a generation with an empty store on the first of nodes that can hold one, if there are enough.
func (s shard) create(store keeperapi.Store, nodes []Node) keeperapi.Store {
	replicas := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !n.mayRunReplica() })
	single := slices.IndexFunc(nodes, func(n Node) bool {
		return n.Inbox == 1 || n.mayRunSingle() && (n.Restoring || s.name != "" || s.Hosts < replicated)
	})
	switch {
	case len(replicas) >= replicated:
		return s.createOn(store, replicas[:replicated])
	case single >= 0:
		return s.createOn(store, nodes[single:single+1])
	}
	return store
}

func (s shard) createOn(store keeperapi.Store, nodes []Node) keeperapi.Store {
	next := keeperapi.Store{Shard: store.Shard, Generation: store.Generation + 1, Former: store.Former, Copies: len(nodes), Emptied: store.Emptied}
	for _, n := range nodes {
		next.Replicas = append(next.Replicas, s.empty(n))
	}
	return next
}

// stepSingle follows a single store that has moved, and lets it grow.
func (s shard) stepSingle(store keeperapi.Store) keeperapi.Store {
	store.Joining = nil
	working := s.working(store)
	if len(working) == 0 {
		return s.followMove(store)
	}
	if store.Replicas[0].From != "" {
		return store
	}
	holder, spares := working[0], s.candidates(store)
	if store.Shrinking {
		store.Shrinking = holder.Data != keeperapi.DataSingle
		return store
	}
	if len(spares) < replicated-1 || holder.Inbox != replicated || holder.Restoring {
		store.Shrinking = holder.Joined && holder.Data == keeperapi.DataGrowing // it gives the growth up
		return store
	}
	spares = spares[:replicated-1]
	switch holder.Data {
	case keeperapi.DataSingle:
		store.Joining = namesOf(spares) // it closes its store once it can reach them
	case keeperapi.DataGrowing:
		store.Copies, store.Source = replicated, holder.Name
		store.Replicas = append(store.Replicas, s.empty(spares[0]), s.empty(spares[1]))
	case keeperapi.DataReplica: // it has grown under an earlier release
		store.Copies, store.Adopting = replicated, true
	}
	return store
}

// unreachableWrites makes every copy of a directory outdated.
const unreachableWrites = 1 << 52

// followMove records a new name for the node of a single store, such as that of a new container with the old volume.
// If the operator has restarted that node without --inbox, another node with --inbox begins a new store.
func (s shard) followMove(store keeperapi.Store) keeperapi.Store {
	r := store.Replicas[0]
	moved := s.offering(func(n Node) bool { return !n.unlabelled() && n.Dir == r.Dir && StateOf(r, n.StoreOffer) == Current })
	switch n, running := s.node(r.Node); {
	case n.Unchecked && !n.Silent && StateOf(r, n.StoreOffer) == Outdated:
		store.Diverged, store.Replicas[0].Writes = true, unreachableWrites
	case !running && len(moved) == 1:
		store.Replicas[0].Node = moved[0].Name
	case running && !n.Silent && !n.unlabelled() && n.Inbox == 0:
		if next := s.create(end(store), s.offering(func(n Node) bool { return s.assigned(n.Name) && n.Data == keeperapi.DataNone })); next.Copies > 0 {
			return next
		}
	}
	return store
}

// stepReplicated keeps three replicas if there are nodes for them, and otherwise goes on with two, or one.
// revision is that of the next record.
func (s shard) stepReplicated(store keeperapi.Store, revision uint64) keeperapi.Store {
	working := s.working(store)
	for _, n := range working {
		if n.Name == store.Source && n.Data == keeperapi.DataReplica {
			store.Source = ""
		}
		if s.continuesAlone(store, n) {
			r, _ := store.On(n.Name)
			r.Complete = false
			return keeperapi.Store{Shard: store.Shard, Generation: store.Generation, Former: store.Former, Copies: 1,
				Replicas: []keeperapi.Replica{r}, Shrinking: n.Data != keeperapi.DataSingle}
		}
	}
	if store.Adopting {
		for _, n := range s.unused(store, keeperapi.DataReplica) {
			if len(store.Replicas) < replicated {
				store.Replicas = append(store.Replicas, existing(n))
			}
		}
	}
	store = s.replaceOne(store, revision)
	store.Adopting = store.Adopting && len(store.Replicas) < replicated
	return s.seal(store, revision)
}

// continuesAlone reports whether a working replica has all messages, and is to become a single store.
func (s shard) continuesAlone(store keeperapi.Store, n Node) bool {
	r, _ := store.On(n.Name)
	switch {
	case StateOf(r, n.StoreOffer) == Chosen:
		return false
	case n.Data == keeperapi.DataSingle: // after pushctl store shrink
		return n.Inbox == 1
	case n.Data == keeperapi.DataGrowing: // nothing is stored until all three run
		return n.Joined && n.Name == store.Source && len(s.working(store)) < replicated && !slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Silent })
	}
	return n.Joined && len(store.Replicas) == 1 && (r.Complete || n.Sole)
}

// mayRebuild reports whether a damaged replica may give up its data. Both other replicas must run and have caught up, so
// a second damaged replica waits until the first has its new copy.
func (s shard) mayRebuild(store keeperapi.Store, n Node) bool {
	r, _ := store.On(n.Name)
	others := slices.DeleteFunc(s.filled(store), func(other Node) bool { return other.Name == n.Name })
	return n.Rebuild && StateOf(r, n.StoreOffer) == Current && len(others) == replicated-1
}

// replaceOne starts one empty replica in place of a lost or damaged one. The others must have every confirmed message
// between them.
func (s shard) replaceOne(store keeperapi.Store, revision uint64) keeperapi.Store {
	working := s.working(store)
	enough := len(s.filled(store)) >= replicated-1
	if store.Source != "" {
		enough = slices.Contains(namesOf(working), store.Source)
	}
	if !enough {
		return store
	}
	successor := func(n Node) keeperapi.Replica { return s.successor(n, revision) }
	spares := s.candidates(store)
	if len(store.Replicas) < replicated && len(spares) > 0 {
		store.Replicas = append(store.Replicas, successor(spares[0]))
		return store
	}
	for i, r := range store.Replicas {
		n, running := s.node(r.Node)
		// A node that has only stopped may return, so an idle spare does not replace it.
		spare := slices.IndexFunc(spares, func(spare Node) bool { return running || spare.Recent })
		switch {
		case n.Silent || slices.Contains(namesOf(working), r.Node) && !s.mayRebuild(store, n):
			continue
		case running && n.mayRunReplica() && s.assigned(n.Name):
			store.Replicas[i] = successor(n)
		case spare >= 0:
			store.Replicas[i] = successor(spares[spare])
		default:
			continue
		}
		if n.Data == keeperapi.DataSingle && store.Source == "" { // a copy from before the growth can serve on its own
			store.Former = append(slices.Clone(store.Former), keeperapi.Replica{Node: r.Node, Dir: r.Dir, Writes: r.Writes, Generation: store.Generation})
			store.Generation, store.Diverged = store.Generation+1, true
		}
		break
	}
	return store
}

// successor returns a new replica that the others fill. revision is that of the next record.
func (s shard) successor(n Node, revision uint64) keeperapi.Replica {
	r := s.empty(n)
	if !n.unlabelled() {
		r.Filling = revision
	}
	return r
}

// seal records which of two remaining replicas could continue alone. Once the third is locked out, every message
// needs both of them, so a replica that has caught up stays complete.
func (s shard) seal(store keeperapi.Store, revision uint64) keeperapi.Store {
	switch {
	case len(store.Replicas) == replicated || store.Adopting || store.Source != "":
		store.Sealed = 0
	case store.Sealed == 0 && s.Locked:
		store.Sealed = revision
	}
	for i, r := range store.Replicas {
		n, _ := s.node(r.Node)
		store.Replicas[i].Complete = store.Sealed > 0 && (r.Complete || n.Complete >= store.Sealed && StateOf(r, n.StoreOffer) == Current)
	}
	return store
}
