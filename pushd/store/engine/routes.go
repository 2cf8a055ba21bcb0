package engine

import (
	"net/url"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// majority is how many replicas can elect a leader.
const majority = copies/2 + 1

// CanStartReplica reports whether enough of the other nodes have a replica for this node to start its own.
//
// A member of an existing cluster needs only a majority, because Raft elects a replica that has all confirmed
// messages. An empty replica needs all three: it could help to elect an outdated replica, or to create a second
// store. Two replicas also stay closed while a single store is being copied to them.
func (s *Store) CanStartReplica(others []keeperapi.Peer) bool {
	if known := 1 + len(withReplica(others)); known != majority {
		return known > majority
	}
	dir := filepath.Join(s.Dir, dirTogether)
	return !s.Brings() && !brings(others) && s.Format.HasClusterState(dir) && len(s.Format.StreamConfigs(dir)) > 0
}

func withReplica(peers []keeperapi.Peer) []keeperapi.Peer {
	return slices.DeleteFunc(slices.Clone(peers), func(p keeperapi.Peer) bool { return p.Copies == "" })
}

// routes returns the addresses of the replicas, including this node's, or nil if this one cannot start.
// If there are more than three, all new nodes choose the same ones. A node that has streams takes all,
// because one of them may be a replaced node that has returned.
func (r *Replica) routes(peers []keeperapi.Peer) (all []*url.URL) {
	s := r.store
	with := append(withReplica(peers), keeperapi.Peer{ID: r.node, Copies: s.Copies})
	slices.SortFunc(with, func(a, b keeperapi.Peer) int { return strings.Compare(a.ID, b.ID) })
	if !exists(s.Format.StreamsDir(filepath.Join(s.Dir, dirTogether))) {
		with = with[:min(len(with), copies)]
	}
	if !s.CanStartReplica(peers) || !slices.ContainsFunc(with, func(p keeperapi.Peer) bool { return p.ID == r.node }) {
		return nil
	}
	for _, p := range with {
		all = append(all, routeTo(p.Copies))
	}
	return sortRoutes(all)
}

// sortRoutes prevents a data race: a reload sorts the server's current routes in place while it reads them.
func sortRoutes(routes []*url.URL) []*url.URL {
	slices.SortFunc(routes, func(a, b *url.URL) int { return strings.Compare(a.String(), b.String()) })
	return routes
}

// follow lets the server find replicas that have moved or returned. An incomplete list removes no address, because
// a replica that has only lost the keepers still works.
func (r *Replica) follow(peers []keeperapi.Peer) {
	routes := r.routes(peers)
	if routes == nil {
		return
	}
	r.server.reloads.Lock()
	defer r.server.reloads.Unlock()
	if len(routes) < copies {
		routes = slices.CompactFunc(sortRoutes(slices.Concat(routes, r.server.running.Routes)), func(a, b *url.URL) bool { return a.Host == b.Host })
	}
	if err := r.server.setRoutes(routes); err != nil {
		r.log.Error("cannot replicate stored messages to a node whose address changed: restart this node", "err", err)
	}
}

// setRoutes changes the addresses at which the server looks for the other replicas. The caller holds n.reloads.
func (n *natsServer) setRoutes(routes []*url.URL) error {
	if reflect.DeepEqual(routes, n.running.Routes) {
		return nil
	}
	if n.running.Routes = routes; n.reopening {
		return nil // a reload would open the streams too early; reopen applies the routes
	}
	return n.ReloadOptions(n.running.Clone())
}

func routeTo(address string) *url.URL { return &url.URL{Scheme: "nats-route", Host: address} }
