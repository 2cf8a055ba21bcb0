package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

func (s *Server) removeNode(ctx context.Context, r *http.Request, who identity, b *keeperapi.RemoveRequest) (any, error) {
	defer s.cfg.Trust.LockHosts()()
	return s.remove(ctx, r.PathValue("id"), who, b)
}

// storeRemoval is roles.StoreRemoval. holds reports whether the record names the node.
func (s *Server) storeRemoval(id string) (effect string, holds bool, no *keeperapi.Error) {
	f := s.cfg.Trust.Fleet()
	_, holds = f.Record.Nodes()[id]
	effect, no = roles.StoreRemoval(f, id)
	return effect, holds, no
}

// remove checks a removal, and makes it unless it is a dry run. The caller holds LockHosts.
func (s *Server) remove(ctx context.Context, id string, who identity, b *keeperapi.RemoveRequest) (*keeperapi.Removal, error) {
	t := s.cfg.State.Trust()
	host, joined := t.Hosts[id]
	effect, isReplica, stops := s.storeRemoval(id)
	_, running := s.cfg.Sessions.Seen()[id]
	_, leaving := t.Departure(id)
	waits := b.DryRun && !b.Force && running && len(t.Leaving()) > 0 && (leaving || joined && (host.Keeper || isReplica))
	if waits { // the leader checks the store when the host's turn comes
		stops = nil
	}
	if stops != nil && !b.Force {
		s.cfg.Sessions.AwaitReplicas(ctx)
		effect, isReplica, stops = s.storeRemoval(id)
	}
	_, registered := s.cfg.State.Node(id)
	repeated := t.Refuses(id) != nil
	if !registered && !joined && !isReplica && !s.isStopped(id) && !t.IsRetired(id) && !repeated {
		return nil, s.noNode(id)
	}
	if who.Token != "" && (who.Token == b.Token || who.Token == keeperapi.HostAdmin(id)) {
		return nil, refuse(keeperapi.CodeRole, "removing %s revokes the token %s, which you are using: run this command as root on another host with a keeper, or get your own token with pushctl invite --operator admin and pushctl join", id, who.Token)
	}
	undecided := stops != nil && stops.Code == keeperapi.CodeBusy // a repeated removal must report the store too
	if stops != nil && !b.Force && (!repeated || undecided) {
		return nil, cmp.Or(s.cfg.Trust.CheckMajority(id), error(stops)) // --force overrides only the latter
	}
	plan := removalPlan{host: host, keepers: len(t.Keepers()), replica: isReplica, store: effect, forced: stops != nil, running: running}
	plan.nodes = s.cfg.Sessions.Len()
	plan.successor, _ = roles.Successors(s.cfg.Trust.Fleet(), id)

	removal := state.Removal{Node: id, Token: b.Token, Replaced: b.Replaced}
	tokenGone := repeated && b.Token != "" && !s.cfg.State.HasToken(b.Token)
	if tokenGone {
		removal.Token = ""
	}
	out, err := s.cfg.Trust.Remove(ctx, who.caller(b.Why), removal, b.DryRun)
	if err != nil {
		return nil, err
	}
	if tokenGone {
		out.Warnings = append(out.Warnings, fmt.Sprintf("no token is named %.128q; unless an earlier run has revoked it, see pushctl keeper tokens", b.Token))
	}
	out.Store, out.Successor = effect, plan.successor
	if waits {
		out.Leaving = t.Leaving()
	}
	if !repeated {
		out.Parts, out.Effects = plan.parts(), plan.effects()
	}
	return out, nil
}

func (s *Server) beginRemoval(ctx context.Context, r *http.Request, who identity, b *keeperapi.LeaveRequest) (any, error) {
	defer s.cfg.Trust.LockHosts()()
	id := r.PathValue("id")
	if state := s.cfg.State.HostStates()[id]; state == "" || state == keeperapi.HostGateway {
		return nil, refuse(keeperapi.CodeNotFound, "no member or spare is named %.128q: see pushctl nodes", id)
	}
	plan, err := s.remove(ctx, id, who, &keeperapi.RemoveRequest{Token: b.Token, Why: b.Why, DryRun: true})
	if err != nil {
		return nil, err
	}
	return plan, s.cfg.Trust.Leave(ctx, who.caller(b.Why), id, true, b.Token)
}

func (s *Server) cancelRemoval(ctx context.Context, r *http.Request, who identity) (any, error) {
	return nil, s.cfg.Trust.Stay(ctx, who.caller(""), r.PathValue("id"))
}

func (s *Server) handOver(ctx context.Context, r *http.Request, who identity, b *keeperapi.HandOverRequest) (any, error) {
	return s.cfg.Trust.HandOver(ctx, who.caller(b.Why), r.PathValue("id"), r.URL.Query().Has("recorded"))
}

// removalPlan is the fleet before the removal of a node.
type removalPlan struct {
	host           state.Host // zero for a node that was set up by hand
	keepers, nodes int        // hosts with a keeper, and nodes with a session
	successor      string     // the spare host that takes over its keeper
	running        bool
	replica        bool
	store          string // the effect on the store
	forced         bool   // the store would refuse the removal
}

func (p *removalPlan) parts() []string {
	if p.host.Shadow {
		return []string{"shadow"}
	}
	parts := []string{"node"}
	if p.host.Keeper {
		parts = append(parts, "keeper")
	}
	if p.replica {
		parts = append(parts, "store replica")
	}
	return parts
}

func (p *removalPlan) effects() (effects []string) {
	switch {
	case p.running && p.host.Name != "":
		effects = append(effects, "It is running: it asks its clients to reconnect, and stops.")
	case p.running:
		effects = append(effects, "It is running: its clients miss messages until you stop it.")
	}
	switch {
	case p.forced:
		effects = append(effects, "The store may stop, or lose its messages.")
	case p.store != "":
		effects = append(effects, p.store)
	}
	if p.host.Keeper && p.successor != "" {
		effects = append(effects, "The keeper moves to "+p.successor+".")
	} else if p.host.Keeper {
		effects = append(effects, fmt.Sprintf("The keepers go from %d to %d.", p.keepers, p.keepers-1))
	}
	switch {
	case p.host.Keeper && p.keepers == keeperapi.FleetKeepers && p.successor == "":
		effects = append(effects, "The fleet will no longer survive the loss of a host.")
	case p.running && p.nodes == 2:
		effects = append(effects, "Only one node is left to serve clients.")
	}
	return effects
}
