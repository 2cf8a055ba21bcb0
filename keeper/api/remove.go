package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
	"github.com/pushfleet/pushfleet/keeper/trust"
)

func (s *Server) removeNode(ctx context.Context, r *http.Request, who identity, b *keeperapi.RemoveRequest) (any, error) {
	id, t := r.PathValue("id"), s.cfg.State.Trust()
	host, joined := t.Hosts[id]
	effect, isReplica, stops := s.cfg.Sessions.StoreRemoval(id)
	if stops != nil && !b.Force {
		s.cfg.Sessions.AwaitReplicas(ctx)
		effect, isReplica, stops = s.cfg.Sessions.StoreRemoval(id)
	}
	_, registered := s.cfg.State.Node(id)
	repeated := t.Refuses(id) != nil
	if !registered && !joined && !isReplica && !s.isStopped(id) && !repeated {
		return nil, s.noNode(id)
	}
	if who.Token != "" && (who.Token == b.Token || who.Token == keeperapi.HostAdmin(id)) {
		return nil, refuse(keeperapi.CodeRole, "removing %s revokes the token %s, which you are using: run this command as root on another host with a keeper, or get your own token with pushctl invite --operator admin and pushctl join", id, who.Token)
	}
	undecided := stops != nil && stops.Code == keeperapi.CodeBusy // a repeated removal must report the store too
	if stops != nil && !b.Force && (!repeated || undecided) {
		return nil, cmp.Or(s.cfg.Trust.CheckMajority(id), error(stops)) // --force overrides only the latter
	}
	plan := removalPlan{host: host, keepers: len(t.Keepers()), replica: isReplica, store: effect, forced: stops != nil}
	_, plan.running = s.cfg.Sessions.Seen()[id]
	plan.nodes = s.cfg.Sessions.Len()
	plan.successor = s.cfg.Trust.Successor(id)

	removal := state.Removal{Node: id, Token: b.Token, Replaced: b.Replaced}
	tokenGone := repeated && b.Token != "" && !s.cfg.State.HasToken(b.Token)
	if tokenGone {
		removal.Token = ""
	}
	out, err := s.cfg.Trust.Remove(ctx, trust.Caller{Who: who.Who, From: who.From, Why: b.Why}, removal, b.DryRun)
	if err != nil {
		return nil, err
	}
	if tokenGone {
		out.Warnings = append(out.Warnings, fmt.Sprintf("no token is named %.128q; unless an earlier run has revoked it, see pushctl keeper tokens", b.Token))
	}
	out.Store, out.Successor = effect, plan.successor
	if !repeated {
		out.Parts, out.Effects = plan.parts(), plan.effects()
	}
	return out, nil
}

// handOver moves the keeper first, so that the replica follows it to the same host.
func (s *Server) handOver(ctx context.Context, r *http.Request, who identity, b *keeperapi.HandOverRequest) (any, error) {
	id := r.PathValue("id")
	pending, err := s.cfg.Trust.HandOverKeeper(ctx, trust.Caller{Who: who.Who, From: who.From, Why: b.Why}, id)
	if err == nil && len(pending) == 0 {
		pending, err = s.cfg.Sessions.HandOverReplica(ctx, id, who.Who, b.Why)
	}
	return &keeperapi.HandOver{Pending: pending}, err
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
