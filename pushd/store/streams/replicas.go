package streams

import (
	"cmp"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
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
		s.Replicas = append(s.Replicas, pushdapi.ReplicaState{Node: p.Name, Lag: p.Lag, SilentSeconds: p.Active.Seconds(),
			InSync: answers && (p.Current || p.Lag > 0 && p.Lag <= written)})
	}
	slices.SortFunc(s.Replicas, func(a, b pushdapi.ReplicaState) int { return cmp.Compare(a.Node, b.Node) })
	return s
}

// HasLeader reports whether a description comes from the stream's leader. Any other may be out of date.
func HasLeader(info *jetstream.StreamInfo) bool {
	return info.Cluster == nil || info.Config.Replicas <= 1 || info.Cluster.Leader != ""
}
