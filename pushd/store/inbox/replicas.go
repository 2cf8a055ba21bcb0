package inbox

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/hist"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// replicaSilenceMax is three of the leader's heartbeats.
const replicaSilenceMax = 3 * time.Second

// stateOf describes a stream that has a leader. written is the number of messages stored since the
// previous look. Under load a follower always trails a little, so it counts as in sync while it
// lacks no more than those.
func stateOf(info *jetstream.StreamInfo, written uint64) *pushdapi.StoreState {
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

// State returns the stream's replicas and size, or nil while no leader answers. The caller must not change it.
func (b *Inbox) State() *pushdapi.StoreState {
	h := &b.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.answered) > silenceMax {
		return nil
	}
	return h.state
}

// writeWindow is half the longest time that WriteTimes covers.
const writeWindow = 10 * time.Second

// writeTimes holds the durations of the writes that ended in the current window and the one before.
type writeTimes struct {
	mu       sync.Mutex
	begun    time.Time
	now, old hist.Log
}

func (w *writeTimes) turn(now time.Time) {
	for range 2 { // twice after a pause
		if now.Sub(w.begun) < writeWindow {
			return
		}
		w.old, w.now, w.begun = w.now, hist.Log{}, w.begun.Add(writeWindow)
	}
	w.begun = now
}

func (w *writeTimes) record(begin, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.turn(now)
	w.now.Record(int64(now.Sub(begin)))
}

func (w *writeTimes) recent(now time.Time) *hist.Log {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.turn(now)
	all := w.old
	all.Merge(&w.now)
	return &all
}

// WriteTimes returns how long this node's writes of the last 10 to 20 s took to be confirmed or to fail.
func (b *Inbox) WriteTimes() *hist.Log { return b.health.writes.recent(time.Now()) }
