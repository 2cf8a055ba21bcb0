package storeplan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func refuse(code keeperapi.Code, format string, args ...any) *keeperapi.Error {
	return &keeperapi.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func nameOf(shard string) string { return cmp.Or(shard, keeperapi.MainShard) }

// Use returns the record in which a node's store is that of its shard, and describes the effect. Giving up a
// recorded store needs force, and an empty store never replaces one that works.
func Use(record *keeperapi.Stores, f *Fleet, node string, force bool) (*keeperapi.Stores, string, *keeperapi.Error) {
	i := slices.IndexFunc(f.Nodes, func(n Node) bool { return n.Name == node })
	switch {
	case f.Partial:
		return nil, "", refuse(keeperapi.CodeBusy, "the keepers have not heard from all nodes yet; try again")
	case i < 0 || f.Nodes[i].Silent:
		return nil, "", refuse(keeperapi.CodeUnknownNode, "no running node is named %.128q: see pushctl nodes", node)
	case f.States[node] == keeperapi.HostGateway || f.States[node] == keeperapi.HostLeaving:
		return nil, "", refuse(keeperapi.CodePreflight, "%s has the state %s, so it cannot hold a store: choose a member or a spare from pushctl nodes", node, f.States[node])
	case f.Nodes[i].Inbox == 0 || f.Nodes[i].External:
		return nil, "", refuse(keeperapi.CodePreflight, "%s has no store directory in use: restart it with --inbox and without --nats", node)
	}
	n := f.Nodes[i]
	s, store := shard{f, n.Shard}, record.Of(n.Shard)
	working := namesOf(s.filled(store))
	// A majority is enough only for a store that has been open before.
	opened := slices.ContainsFunc(store.Replicas, func(r keeperapi.Replica) bool { return r.Writes > 0 })
	works := store.Copies > 0 && (len(working) == store.Copies || opened && 2*len(working) > store.Copies)
	if works && slices.Contains(working, node) {
		store.Emptied, store.Diverged = false, false
		return with(record, store, f.NewID), "The fleet keeps using the store on " + strings.Join(store.Names(), ", ") + ".", nil
	}
	if works && s.keptBy(store, n) == nil {
		return nil, "", refuse(keeperapi.CodePreflight, "nothing was changed, because the store on %s works, and %s has no complete store to take its place. "+
			"To add the messages of a directory to the store, run pushctl store backup FILE --from DIR on its host, and then pushctl store restore FILE", strings.Join(working, ", "), node)
	}
	next, effect, no := s.switchTo(store, n)
	if no != nil {
		return nil, "", no
	}
	if works {
		effect = "The present store on " + strings.Join(working, ", ") + " works. " + effect
	}
	if others := slices.DeleteFunc(slices.Concat(store.Names(), store.Claims), func(name string) bool { return slices.Contains(next.Names(), name) }); len(others) > 0 {
		effect += " It no longer uses the messages on " + strings.Join(others, ", ") + "."
	} else if store.Copies > 0 {
		effect += " It gives up the store that is recorded now."
	}
	effect += " No file is deleted, and every client gets a gap."
	if store.Copies > 0 && !force {
		return nil, "", refuse(keeperapi.CodePreflight, "nothing was changed; add --force to do this: %s", effect)
	}
	return with(record, withGap(next), f.NewID), effect, nil
}

// ExpectRestore makes the nodes report a shard's new store until it has been restored.
func ExpectRestore(record *keeperapi.Stores, shard string, newID func() string) *keeperapi.Stores {
	store := record.Of(shard)
	store.Emptied = true
	return with(record, store, newID)
}

// keptBy returns the nodes of the complete store of which n has a directory, or nil.
func (s shard) keptBy(store keeperapi.Store, n Node) []Node {
	ended := end(store)
	for _, found := range s.unrecorded() {
		if slices.Contains(namesOf(found), n.Name) && (store.Conflict || keepsPositions(ended, n)) {
			return found
		}
	}
	return s.formerReplicas(ended, n)
}

// switchTo begins a generation on a node. It keeps the node's data if it can. An empty store has three replicas from
// its start if there are nodes for them, because a growth would interrupt the restore that usually follows.
func (s shard) switchTo(store keeperapi.Store, n Node) (keeperapi.Store, string, *keeperapi.Error) {
	ended := end(store)
	if nodes := s.keptBy(store, n); nodes != nil {
		return adopt(ended, nodes), "The fleet uses the messages on " + strings.Join(namesOf(nodes), ", ") + ".", nil
	}
	nodes := []Node{n}
	in := func(state keeperapi.HostState) []Node {
		return s.offering(func(other Node) bool {
			return other.Name != n.Name && other.mayReplicate() && s.States[other.Name] == state
		})
	}
	switch others := slices.Concat(in(keeperapi.HostMember), in(""), in(keeperapi.HostSpare)); { // the members may be lost
	case n.mayRunReplica() && len(others) >= replicated-1:
		nodes = append(nodes, others[:replicated-1]...)
	case !n.mayRunSingle():
		return ended, "", refuse(keeperapi.CodePreflight, "%s runs with --inbox 3, so a new store needs two more such nodes: start them first", n.Name)
	}
	if slices.ContainsFunc(nodes, Node.unlabelled) {
		return ended, "", refuse(keeperapi.CodePreflight, "a node cannot label its store's directory, so it cannot start an empty store: check the disks of %s", strings.Join(namesOf(nodes), ", "))
	}
	effect := "The fleet starts an empty store on " + strings.Join(namesOf(nodes), ", ") + ", without any messages, follows or jobs."
	best := n
	if current := s.filled(store); len(current) > 0 {
		best = current[0]
	}
	if best.Data != keeperapi.DataNone {
		effect += " The newest files that are left are on " + best.Name + ", and may lack the last messages. To load them, use --from on that host; see pushctl store use --help."
	}
	return s.createOn(ended, nodes), effect, nil
}

// formerReplicas returns the nodes that have all three replicas of an earlier generation, if n is one of them.
func (s shard) formerReplicas(ended keeperapi.Store, n Node) []Node {
	for _, own := range ended.Former {
		nodes := s.offering(func(other Node) bool {
			return other.Data == keeperapi.DataReplica && !other.unlabelled() && slices.ContainsFunc(ended.Former, func(r keeperapi.Replica) bool {
				return r.Generation == own.Generation && r.Filling == 0 && r.Node == other.Name && r.Dir == other.Dir
			}) && !isOutdated(ended, other)
		})
		if own.Dir == n.Dir && own.Generation < ended.Generation && len(nodes) == replicated {
			return nodes
		}
	}
	return nil
}

// Removal describes what the removal of a node does to the store, or returns why it would stop the store.
// successor is the spare host that would become a member in its place, or "".
func Removal(record *keeperapi.Stores, f *Fleet, node, successor string) (effect string, no *keeperapi.Error) {
	name, holds := record.Nodes()[node]
	if !holds && f.Removed[node] && record.Of("").Copies > 0 { // the removal is repeated
		return "The store is on " + strings.Join(record.Of("").Names(), ", ") + ".", nil
	}
	if !holds {
		return "", unfinishedHandOver(record, f, node)
	}
	s, store := shard{f, name}, record.Of(name)
	working := s.filled(store)
	others := slices.DeleteFunc(slices.Clone(working), func(n Node) bool { return n.Name == node })
	if store.Copies == 0 {
		others = s.offering(func(n Node) bool { return n.Name != node && slices.Contains(store.Claims, n.Name) })
	}
	otherFilling := slices.ContainsFunc(store.Replicas, func(r keeperapi.Replica) bool { return r.Node != node && r.Filling > 0 })
	successor = cmp.Or(successor, cmp.Or(namesOf(s.candidates(store))...))
	stalled := slices.IndexFunc(others, func(n Node) bool { return n.Stalled })
	switch {
	case f.Partial:
		return "", refuse(keeperapi.CodeBusy, "the keepers have not heard from all nodes yet; try again")
	case Reconcile(record, f) != record:
		return "", refuse(keeperapi.CodeBusy, "the keepers are recording a change of the store; try again")
	case len(others) == 0 || store.Source == node:
		return "", refuse(keeperapi.CodePreflight, "%s has a replica of the shard %s, and no other running node has a complete one: add replicas first, or add --force to discard the shard's messages", node, nameOf(name))
	case store.Copies == 0 || store.Source != "":
		return "", nil
	case len(store.Replicas) < replicated:
		return s.lastPair(store, node, others[0])
	case len(others) < replicated-1 && (len(working) > len(others) || otherFilling):
		return "", refuse(keeperapi.CodePreflight, "without %s, only one of the store's three replicas would be running and in sync, so the store would stop: start or replace the missing replica, or wait until pushctl store shows it in sync, or add --force", node)
	case stalled >= 0 && slices.ContainsFunc(working, func(n Node) bool { return n.Name == node && !n.Stalled }):
		return "", refuse(keeperapi.CodePreflight, "the replica on %s cannot write or is not in sync, so the store would stop without %s: repair or remove %[1]s first (see pushctl store), or add --force", others[stalled].Name, node)
	case successor != "":
		return "The replica of the store moves to " + successor + ".", nil
	}
	return "The store goes from 3 copies to 2, and needs both hosts until a third one joins.", nil
}

// unfinishedHandOver refuses the removal of a running node whose replica's successor still lacks messages.
func unfinishedHandOver(record *keeperapi.Stores, f *Fleet, node string) *keeperapi.Error {
	i := slices.IndexFunc(f.Nodes, func(n Node) bool { return n.Name == node && !n.Silent && n.Data == keeperapi.DataReplica })
	if i < 0 {
		return nil
	}
	for _, r := range record.Of(f.Nodes[i].Shard).Replicas {
		if r.Filling > 0 {
			return refuse(keeperapi.CodePreflight, "the new replica on %s does not have all stored messages yet, so %s must stay: start or remove any host that is down, and wait until pushctl store shows three replicas in sync; or add --force", r.Node, node)
		}
	}
	return nil
}

// lastPair is Removal for one of the last two replicas.
func (s shard) lastPair(store keeperapi.Store, node string, last Node) (string, *keeperapi.Error) {
	switch r, _ := store.On(last.Name); {
	case !last.Joined:
		return "", refuse(keeperapi.CodePreflight, "the store needs both %s and %s, so it would stop: run pushctl store shrink %[2]s first, or add --force", node, last.Name)
	case last.Stalled:
		return "", refuse(keeperapi.CodePreflight, "the replica on %s cannot write or is not in sync, so it cannot continue without %s: repair it first (see pushctl store), or add --force", last.Name, node)
	case !r.Complete && !last.Sole:
		return "", refuse(keeperapi.CodePreflight, "%s is not yet known to have all stored messages: run pushd on %s until pushctl store shows both replicas in sync, and try again; if that host is lost, run pushctl recover on %[1]s", last.Name, node)
	}
	return "The store goes from 2 copies to 1, on " + last.Name + ". Stored messages are refused for about ten seconds.", nil
}

// HandOver returns the record in which a spare has taken the place of a node's replica, and the steps that are pending.
// The node keeps its files. It returns record itself unless the other two replicas work, and so can fill the new one.
func HandOver(record *keeperapi.Stores, f *Fleet, node string) (*keeperapi.Stores, []string) {
	name, holds := record.Nodes()[node]
	s, store := shard{f, name}, normal(record.Of(name))
	others := slices.DeleteFunc(s.filled(store), func(n Node) bool { return n.Name == node || n.Stalled })
	pending, spares := Pending(record, f), s.candidates(store)
	i := slices.Index(store.Names(), node)
	if !holds || i < 0 || len(pending) > 0 || len(spares) == 0 || len(others) < replicated-1 || store.Adopting {
		return record, pending
	}
	store.Replicas[i] = s.successor(spares[0], record.Revision+1)
	return with(record, store, f.NewID), []string{spares[0].Name + " is starting its replica"}
}

// Pending describes the steps that running nodes still have to take to match the record.
func Pending(record *keeperapi.Stores, f *Fleet) []string {
	pending := []string{}
	if f.Partial || Reconcile(record, f) != record {
		return append(pending, "the keepers are recording the next step")
	}
	for _, store := range cmp.Or(record, &keeperapi.Stores{}).Shards {
		working := shard{f, store.Shard}.working(store)
		for _, n := range working {
			switch r, _ := store.On(n.Name); {
			case r.From != "":
				pending = append(pending, n.Name+" is starting its replica")
			case r.Filling > 0 && len(working) == replicated:
				pending = append(pending, n.Name+" is copying the stored messages")
			case store.Shrinking:
				pending = append(pending, n.Name+" is turning its replica into a single store")
			case len(store.Replicas) == replicated-1 && len(working) == replicated-1 && !store.Adopting && store.Source == "" && !r.Complete && !n.unlabelled():
				pending = append(pending, n.Name+" is checking that it has all stored messages")
			}
		}
	}
	return pending
}
