package figures

import (
	"math"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// store is the replicas of the message store and this node's disk. A figure is missing on a node
// without a store, while the store has no leader, or, for the disk, on a node without a replica.
func store() []Figure {
	state := func(get func(*Sample, *pushdapi.StoreState) int64) func(*Sample) float64 {
		return func(s *Sample) float64 {
			if s.Inbox == nil || s.Inbox.State == nil {
				return math.NaN()
			}
			return float64(get(s, s.Inbox.State))
		}
	}
	disk := func(get func(*pushdapi.StoreDisk) float64) func(*Sample) float64 {
		return func(s *Sample) float64 {
			if s.StoreDisk == nil {
				return math.NaN()
			}
			return get(s.StoreDisk)
		}
	}
	return []Figure{
		level("store.replicas", "pushd_store_replicas", "", "Replicas of the message store, including the leader.",
			state(func(_ *Sample, s *pushdapi.StoreState) int64 { return int64(len(s.Replicas)) })),
		level("store.in_sync", "pushd_store_replicas_in_sync", "", "Replicas that keep up with the leader, including the leader.",
			state(func(_ *Sample, s *pushdapi.StoreState) int64 { return int64(s.InSync()) })),
		level("store.leader", "pushd_store_leader", "", "1 if this node leads the message store.",
			state(func(n *Sample, s *pushdapi.StoreState) int64 { return int64(one(s.Leader == n.Node)) })),
		peak(level("store.lag", "pushd_store_lag_entries", "", "Log entries that the slowest replica lacks.",
			state(func(_ *Sample, s *pushdapi.StoreState) (most int64) {
				for _, r := range s.Replicas {
					most = max(most, int64(r.Lag))
				}
				return most
			}))),
		level("store.bytes", "pushd_store_bytes", "B", "Size of all stored messages.",
			state(func(_ *Sample, s *pushdapi.StoreState) int64 { return s.Bytes })),
		level("store.bytes_max", "pushd_store_max_bytes", "B", "Size at which the store deletes its oldest messages.",
			state(func(_ *Sample, s *pushdapi.StoreState) int64 { return s.BytesMax })),
		scaled(1e-6, peak(level("store.write_p99", "pushd_store_write_p99_seconds", "s", "99th percentile of this node's writes to the store in the last 10 to 20 s.", func(s *Sample) float64 {
			if s.Inbox == nil {
				return math.NaN()
			}
			return s.Inbox.Write.P99
		}))),
		scaled(1e-6, peak(level("store.fsync", "pushd_store_fsync_seconds", "s", "Duration of the latest test write with fsync on the disk of this node's replica.",
			disk(func(d *pushdapi.StoreDisk) float64 { return d.SyncSeconds })))),
		scaled(1<<20, level("store.disk_free", "pushd_store_disk_free_bytes", "B", "Free space on the disk of this node's replica.",
			disk(func(d *pushdapi.StoreDisk) float64 { return float64(d.FreeBytes) }))),
	}
}
