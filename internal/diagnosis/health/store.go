package health

import (
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"slices"
)

func storeFull(s, before *pushdapi.Stats) string {
	if s.Inbox == nil || before == nil || before.Inbox == nil {
		return ""
	}
	r := rate(s.Inbox.DroppedBy[pushdapi.InboxDisk], before.Inbox.DroppedBy[pushdapi.InboxDisk], s, before)
	return when(r > 0, "the store has reached inbox.bytes_max and deletes unacknowledged messages (%s)", units.Rate(r))
}

func storeRefusing(s, before *pushdapi.Stats) string {
	if s.Inbox == nil || !s.Inbox.Ready || before == nil || before.Inbox == nil {
		return ""
	}
	r := rate(s.Inbox.Refused, before.Inbox.Refused, s, before)
	return when(r > 0, "the store refused some messages, or did not confirm them in time (%s)", units.Rate(r))
}

func notForwarded(s, before *pushdapi.Stats) string {
	b := s.Inbox
	if b == nil || before == nil {
		return ""
	}
	for i, other := range b.Shards {
		if own := other.Name == b.Shard || i == 0 && b.Shard == ""; !own && other.Ready && other.Forwarder == "" {
			return "no node of the shard " + other.Name + " forwards messages to this node, so it reads every stored message of that shard"
		}
	}
	if !b.Ready || b.Forwarder != "" {
		return ""
	}
	gateway := len(b.Stores) > 0 && !slices.ContainsFunc(b.Stores, func(store pushdapi.Store) bool { return store.Node == s.Node })
	return when(gateway, "no store node forwards messages to this node, so it reads every stored message of the fleet; nothing is lost, but the store's traffic grows with each such node")
}

func storeDiskFailed(s, _ *pushdapi.Stats) string {
	if s.StoreDisk == nil {
		return ""
	}
	return when(s.StoreDisk.Failed, "the replica cannot write to its disk, which has %s free; it resumes by itself once there is space", units.Bytes(s.StoreDisk.FreeBytes))
}

func storeDiskLow(s, _ *pushdapi.Stats) string {
	d := s.StoreDisk
	if d == nil || d.Failed {
		return ""
	}
	return when(d.FreeBytes < min(diskLow, d.TotalBytes/10), "the replica's disk has only %s of %s free", units.Bytes(d.FreeBytes), units.Bytes(d.TotalBytes))
}

func storeDegraded(s, _ *pushdapi.Stats) string {
	if s.Inbox == nil || s.Inbox.State == nil {
		return ""
	}
	state := s.Inbox.State
	var behind []string
	for _, r := range state.Replicas {
		if !r.InSync {
			behind = append(behind, r.Node)
		}
	}
	effect := "so one more failure stops the store"
	if 2*state.InSync() <= len(state.Replicas) {
		effect = "which is too few to store messages"
	}
	return when(behind != nil, "only %d of %d replicas are in sync (not %s), %s", state.InSync(), len(state.Replicas), Names(behind), effect)
}

func replicasUnreachable(s *pushdapi.Stats) string {
	return when(len(s.UnreachableReplicas) > 0, "%s cannot connect to the replica port of %s: check the firewall, and that the replica runs", s.Node, Names(s.UnreachableReplicas))
}

// storeSlow uses the median write, because the writes that wait for an election are no sign of a slow store.
func storeSlow(s, before *pushdapi.Stats) string {
	switch {
	case s.StoreDisk != nil && s.StoreDisk.SyncSeconds > storeWaitMax.Seconds():
		return "an fsync on the replica's disk takes " + units.Seconds(s.StoreDisk.SyncSeconds) + ", which delays stored messages"
	case s.Inbox != nil && before != nil && before.Inbox != nil && s.Inbox.Paced > before.Inbox.Paced:
		return "the heap is close to gc.memory_limit, so the node limits the rate of stored messages; give it more memory"
	case s.Inbox != nil && s.Inbox.Ready && s.Inbox.ReadWaitSeconds > readWaitMax.Seconds():
		return "clients have waited " + units.Seconds(s.Inbox.ReadWaitSeconds) + " for their stored messages; if the heap is close to gc.memory_limit, give the node more memory"
	case s.Inbox != nil && s.Inbox.Ready && s.Inbox.Write.P50 > storeWaitMax.Seconds():
		return "storing a message takes " + units.Seconds(s.Inbox.Write.P50) + " (median)"
	}
	return when(s.StaleSeconds > staleMax.Seconds(), "the NATS server has not responded for %s, probably because of a slow disk; its metrics are that old", units.Seconds(s.StaleSeconds))
}

// notStored lasts until the fleet has a store, because a rare message that is refused must not go unnoticed.
func notStored(s, _ *pushdapi.Stats) string {
	return when(s.Inbox == nil && s.Totals.Unstored > 0,
		"the fleet has no store, so the node has refused %s of the class stored; start a node with --inbox 1, or publish with another class and restart this node",
		units.Plural(s.Totals.Unstored, "message"))
}
