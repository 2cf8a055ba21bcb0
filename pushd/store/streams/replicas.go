package streams

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// replicaSilenceMax is three of the leader's heartbeats.
const replicaSilenceMax = 3 * time.Second

// StateOf describes a stream that has a leader. written is the number of messages stored since the
// previous poll. Under load a follower always trails a little, so it counts as in sync while it
// lacks no more than those.
func StateOf(info *jetstream.StreamInfo, written uint64) *pushdapi.StoreState {
	s := &pushdapi.StoreState{Messages: info.State.Msgs, Bytes: int64(info.State.Bytes), BytesMax: info.Config.MaxBytes}
	cluster := cmp.Or(info.Cluster, &jetstream.ClusterInfo{})
	s.Leader, s.Replicas = cluster.Leader, []pushdapi.ReplicaState{{Node: cluster.Leader, InSync: true}}
	for _, p := range cluster.Replicas {
		answers := !p.Offline && p.Active <= replicaSilenceMax
		s.Replicas = append(s.Replicas, pushdapi.ReplicaState{Node: replicaName(p.Name), Lag: p.Lag, SilentSeconds: p.Active.Seconds(),
			InSync: answers && (p.Current || p.Lag > 0 && p.Lag <= written)})
	}
	slices.SortFunc(s.Replicas, func(a, b pushdapi.ReplicaState) int { return cmp.Compare(a.Node, b.Node) })
	return s
}

// unnamed precedes the peer ID of a replica that the leader has not heard from since it started.
const unnamed = "unnamed-"

// replicaName shortens the sentence that NATS gives in place of an unknown name.
func replicaName(name string) string {
	if _, id, unknown := strings.Cut(name, "(peerID: "); unknown {
		return unnamed + strings.TrimSuffix(id, ")")
	}
	return name
}

// WithNames returns a copy of s in which each unnamed replica that is one of nodes has its name. s may be nil.
func WithNames(s *pushdapi.StoreState, nodes func() []string) *pushdapi.StoreState {
	if s == nil {
		return nil
	}
	named := *s
	named.Replicas = slices.Clone(s.Replicas)
	for i, r := range s.Replicas {
		if !strings.HasPrefix(r.Node, unnamed) {
			continue
		}
		for _, node := range nodes() {
			if r.Node == unnamed+peerID(node) {
				named.Replicas[i].Node = node
			}
		}
	}
	return &named
}

// peerID returns the ID that NATS derives from a server's name.
func peerID(node string) (id string) {
	const base62 = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	sum := sha256.Sum256([]byte(node))
	for _, b := range sum[:8] {
		id += string(base62[b%62])
	}
	return id
}

// HasLeader reports whether a description comes from the stream's leader. Any other may be out of date.
// A follower that answers can name a leader too, but lists it among the other replicas.
func HasLeader(info *jetstream.StreamInfo) bool {
	c := info.Cluster
	if c == nil || info.Config.Replicas <= 1 {
		return true
	}
	return c.Leader != "" && !slices.ContainsFunc(c.Replicas, func(p *jetstream.PeerInfo) bool { return p.Name == c.Leader })
}
