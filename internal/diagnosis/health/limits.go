package health

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// nearShare is the part of a limit from which on it is a risk.
const nearShare = 0.8

// socketBytes is the kernel's memory for one connection.
const socketBytes = 4500

// limit is something that a node uses more of with each user.
type limit struct {
	name, advice string
	format       func(int64) string
	// read returns max 0 if the node has no such limit. moves is what other nodes take on if this one fails.
	read func(*pushdapi.Stats) (used, max, moves int64)
}

func limits() []limit {
	return []limit{
		{"conns.max", "raise it and LimitNOFILE", units.Count[int64], func(s *pushdapi.Stats) (_, _, _ int64) {
			return s.Connections.Total, s.Connections.Max, s.Connections.Total
		}},
		{"groups.max", "raise it", units.Count[int64], func(s *pushdapi.Stats) (_, _, _ int64) { return s.Groups, s.GroupsMax, privateGroups(s) }},
		{"memory.message_bytes_max", "raise it", units.Bytes[int64], func(s *pushdapi.Stats) (_, _, _ int64) {
			return s.Memory.MessageBytes, s.Memory.MessageBytesMax, s.Memory.MessageBytes
		}},
		{"its memory", "add memory", units.Bytes[int64], func(s *pushdapi.Stats) (used, max, moves int64) {
			ofClients := s.Memory.SlabBytes + s.Memory.MessageBytes + s.Connections.Total*socketBytes
			if s.Memory.RSSBytes+s.Connections.Total*socketBytes <= s.MemoryLimit.UsedBytes/4 { // other programs have filled the machine
				return 0, 0, ofClients
			}
			return s.MemoryLimit.UsedBytes, s.MemoryLimit.MaxBytes, ofClients
		}},
	}
}

// privateGroups estimates the groups that no other node has, as one for each user at most.
func privateGroups(s *pushdapi.Stats) int64 { return min(s.Groups, s.Connections.Total) }

// nearestLimit names the one limit that a node is closest to, now or after the busiest other node has failed.
func nearestLimit(v *View) (risk []string) {
	nodes, nearest := checkedNodes(v), 0.0
	for _, l := range limits() {
		var first, second struct { // the nodes whose failure would move the most
			node  string
			moves int64
		}
		for _, s := range nodes {
			switch _, _, moves := l.read(s); {
			case moves > first.moves:
				second, first.node, first.moves = first, s.Node, moves
			case moves > second.moves:
				second.node, second.moves = s.Node, moves
			}
		}
		for _, s := range nodes {
			used, limit, _ := l.read(s)
			failed, after := first, used
			if failed.node == s.Node {
				failed = second
			}
			if len(s.Links) > 0 && len(nodes) > 1 {
				after += failed.moves / int64(len(nodes)-1)
			}
			share := float64(after) / float64(limit)
			if limit <= 0 || used >= limit || share <= nearest || after < limit && float64(used) < nearShare*float64(limit) {
				continue // a limit that is reached is a problem
			}
			nearest = share
			risk = []string{fmt.Sprintf("%s uses %s of %s (%s of %s)%s; %s, or add a node", s.Node, units.Percent(100*float64(used)/float64(limit)), l.name,
				l.format(used), l.format(limit), when(after >= limit, ", and would reach it if %s failed", failed.node), l.advice)}
		}
	}
	return risk
}

// withoutStandby names the nodes of a fleet whose replay buffers have only one holder.
func withoutStandby(v *View) (risk []string) {
	var nodes []string
	k := v.BestKeeper()
	othersStopped := k != nil && len(k.WithoutNode) > 0 // a node without peers reports no partitions
	for _, s := range checkedNodes(v) {
		if s.Partitions == nil && othersStopped || s.Partitions != nil && s.Partitions.NoStandby {
			nodes = append(nodes, s.Node)
		}
	}
	if nodes == nil {
		return nil
	}
	return []string{"no other node holds the replay buffers of " + Names(nodes) + ", so a crash there gives its clients a gap: bring a second node back"}
}
