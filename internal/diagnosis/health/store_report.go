package health

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// StoreReport is the JSON document of pushctl store.
type StoreReport struct {
	State    string    `json:"state"`   // as in Report
	Summary  string    `json:"summary"` // empty if the fleet has no store
	Leader   string    `json:"leader,omitempty"`
	InSync   int       `json:"in_sync"`
	Messages uint64    `json:"messages"`
	Bytes    int64     `json:"bytes"`
	BytesMax int64     `json:"bytes_max"` // 0 while no leader answers
	Replicas []Replica `json:"replicas"`
	Spares   []string  `json:"spares,omitempty"` // store nodes that hold no replica, and replace the next lost one
	Problems []Finding `json:"problems"`

	// With several shards, the report describes the main shard, and has the state and problems of all.
	Shard  string         `json:"shard,omitempty"`
	Shards []*StoreReport `json:"shards,omitempty"` // the added ones
}

// Replica joins the leader's view of a replica with what its node reports.
type Replica struct {
	pushdapi.ReplicaState
	Role  string              `json:"role"`            // leader, follower, or unknown
	Write *pushdapi.Quantiles `json:"write,omitempty"` // of the node's own writes to the store
	Disk  *pushdapi.StoreDisk `json:"disk,omitempty"`  // nil if the node did not report it
	// Copied is the share of the leader's bytes that the replica has, while it gets a copy.
	Copied *float64 `json:"copied,omitempty"`
}

// JudgeStore describes the fleet's store.
func JudgeStore(v *View) *StoreReport {
	r := storeOf(v)
	r.Problems = slices.DeleteFunc(append([]Finding{}, findings(v)...), func(f Finding) bool { return f.Component != Store })
	if len(r.Problems) > 0 {
		r.State = r.Problems[0].Severity
	}
	return r
}

// copiedEnough is the share from which a replica counts as lagging rather than as getting a copy.
const copiedEnough = 0.99

// copied returns the value of Replica.Copied for the node s.
func copied(v *View, s *pushdapi.Stats, p *Replica, leader string) *float64 {
	for _, l := range v.answered() {
		if l.Node != leader || p.InSync || p.Disk.Failed || s.Engine == nil || l.Engine == nil || l.Engine.StoreBytes == 0 {
			continue
		}
		if share := float64(s.Engine.StoreBytes) / float64(l.Engine.StoreBytes); share < copiedEnough {
			return &share
		}
	}
	return nil
}

func storeOf(v *View) *StoreReport {
	r, added := shardOf(v, ""), map[string]bool{}
	for _, s := range v.answered() {
		if s.Inbox != nil && len(s.Inbox.Shards) > 0 {
			r.Shard = s.Inbox.Shards[0].Name
			for _, access := range s.Inbox.Shards[1:] {
				added[access.Name] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(added)) {
		r.Shards = append(r.Shards, shardOf(v, name))
	}
	for _, shard := range append([]*StoreReport{r}, r.Shards...) {
		if shard.Summary == "" && r.Shards != nil {
			shard.State, shard.Summary = StateUnknown, "none of its nodes is responding"
		}
		if shard.State != StateOK {
			r.State = shard.State
		}
	}
	return r
}

// lacksReplica reports whether a shard's leader has a replica that is not in sync. That is a problem only if it lasts.
func (r *StoreReport) lacksReplica() bool {
	return r.Leader != "" && r.InSync < len(r.Replicas) || slices.ContainsFunc(r.Shards, (*StoreReport).lacksReplica)
}

// summary describes all shards in one line.
func (r *StoreReport) summary() string {
	if r.Shards == nil {
		return r.Summary
	}
	inSync, replicas, bytes, unseen := 0, 0, int64(0), []string(nil)
	for _, shard := range append([]*StoreReport{r}, r.Shards...) {
		if inSync, replicas, bytes = inSync+shard.InSync, replicas+len(shard.Replicas), bytes+shard.Bytes; shard.BytesMax == 0 {
			unseen = append(unseen, shard.Shard)
		}
	}
	return fmt.Sprintf("%d shards, %d of %d replicas in sync, %s", 1+len(r.Shards), inSync, replicas, units.Bytes(bytes)) + when(unseen != nil, "; no leader is responding for %s", Names(unseen))
}

// shardOf describes a shard as its own nodes see it; "" is the main shard, which gateways report too.
func shardOf(v *View, shard string) *StoreReport {
	r, replicas := &StoreReport{Shard: shard, State: StateOK, Problems: []Finding{}, Replicas: []Replica{}}, map[string]Replica{}
	var state *pushdapi.StoreState
	users, ready := 0, 0
	for _, s := range v.answered() {
		if s.Inbox == nil || s.Inbox.Shard != shard {
			continue
		}
		if users++; s.Inbox.Ready {
			ready++
		}
		if now := s.Inbox.State; now != nil && (state == nil || now.Leader == s.Node) {
			state = now
		}
		for _, store := range s.Inbox.Stores {
			replicas[store.Node] = Replica{ReplicaState: pushdapi.ReplicaState{Node: store.Node}, Role: StateUnknown}
		}
	}
	if state != nil {
		clear(replicas)
		r.Leader, r.Messages, r.Bytes, r.BytesMax = state.Leader, state.Messages, state.Bytes, state.BytesMax
		for _, p := range state.Replicas {
			replicas[p.Node] = Replica{ReplicaState: p, Role: map[bool]string{true: "leader", false: "follower"}[p.Node == state.Leader]}
		}
	}
	for _, s := range v.answered() {
		if p, ok := replicas[s.Node]; ok && s.Inbox != nil && s.StoreDisk != nil {
			p.Write, p.Disk, p.InSync = &s.Inbox.Write, s.StoreDisk, p.InSync && !s.StoreDisk.Failed
			p.Copied = copied(v, s, &p, r.Leader)
			replicas[s.Node] = p
		} else if !ok && state != nil && s.StoreDisk != nil && s.Inbox != nil && s.Inbox.Shard == shard {
			r.Spares = append(r.Spares, s.Node)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(replicas)) {
		if r.Replicas = append(r.Replicas, replicas[name]); replicas[name].InSync {
			r.InSync++
		}
	}
	switch {
	case users == 0:
	case state != nil:
		r.Summary = fmt.Sprintf("%d of %s in sync, %s of %s", r.InSync, units.Plural(len(r.Replicas), "replica"), units.Bytes(r.Bytes), units.Bytes(r.BytesMax))
	case ready > 0:
		r.State, r.Summary = StateUnknown, fmt.Sprintf("available to %d of %s; they do not report replicas", ready, units.Plural(users, "node"))
	default:
		r.State, r.Summary = StateUnknown, "no leader is responding"
	}
	if len(v.answered()) == 0 {
		r.State, r.Summary = StateUnknown, "no node is responding"
	}
	return r
}
