package table

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// TopBuckets renders the totals of top for each value of a label.
func TopBuckets(v *TopView, label string, wide bool, st Style) []string {
	titled := *v
	titled.By = column.BucketOrder(v.By)
	lines := append([]string{st.Apply(Strong, TopTitle(&titled))}, v.Links...)
	if len(v.Buckets) == 0 {
		return append(lines, NoRows(v))
	}
	g := &Grid{Columns: []Column{{Head: strings.ToUpper(label), Min: 9, Key: true}}}
	for _, head := range []string{"CONNS", "LATE", "QUEUED", "BYTES", "IN/s", "OUT/s", "MAX WAIT", "DROPS"} {
		g.Columns = append(g.Columns, Column{Head: head, Right: true})
	}
	g.Columns = append(g.Columns, Column{Head: "MAX RTT", Right: true, Wide: v.By != "rtt"}, Column{Head: "LOST/s", Right: true, Wide: v.By != "lost"},
		Column{Head: "SILENT", Right: true, Wide: v.By != "silent" && !slices.ContainsFunc(v.Buckets, func(b pushdapi.Bucket) bool { return b.Silent > 0 })},
		Column{Head: "MAX HANDLED", Right: true, Wide: v.By != "handled"})
	for _, b := range v.Buckets {
		g.Rows = append(g.Rows, []Text{{S: Safe(or(b.Key))}, {S: countCell(b.Connections)}, {S: countCell(b.Late)}, {S: countCell(b.Queued)},
			{S: bytesCell(b.Bytes)}, {S: units.Figure(b.In)}, {S: units.Figure(b.Out)}, {S: rttCell(b.WaitSeconds)}, dropCell(b.Drops), {S: rttCell(b.RTTSeconds)}, {S: units.Figure(b.Lost)}, {S: countCell(b.Silent)}, {S: rttCell(b.HandledSeconds)}})
	}
	lines = append(lines, g.Lines(st.Columns(wide), st)...)
	if worst := v.Buckets[0]; worst.Late > 0 && worst.Key != "" {
		flag := strings.Replace(label, "subnet", "network", 1)
		lines = append(append(lines, ""), Next("list the late connections: pushctl top --"+flag+" "+pushdapi.Quote(Safe(worst.Key)))...)
	}
	return lines
}

// TopNodes renders one line for each node, in the order given.
func TopNodes(nodes []*pushdapi.Stats, wide bool, st Style) []string {
	return append([]string{st.Apply(Strong, units.Plural(len(nodes), "node")+", all connections, window 10 s")}, nodesGrid(nodes).Lines(st.Columns(wide), st)...)
}

// WorstNodesFirst sorts a copy of nodes by their state, and then by their longest wait.
func WorstNodesFirst(nodes []*pushdapi.Stats) []*pushdapi.Stats {
	return slices.SortedStableFunc(slices.Values(nodes), func(a, b *pushdapi.Stats) int {
		_, markA := standing(a)
		_, markB := standing(b)
		return cmp.Or(cmp.Compare(markB, markA), cmp.Compare(longestWait(b), longestWait(a)))
	})
}

func longestWait(s *pushdapi.Stats) float64 { return max(s.Queued.OldestSeconds, s.Queued.LateSeconds) }

func nodesGrid(nodes []*pushdapi.Stats) *Grid {
	g := &Grid{Columns: []Column{{Head: "NODE", Key: true}, {Head: "STATE", Flex: true}}}
	for _, head := range []string{"CONNS", "LATE", "QUEUED", "BYTES", "OUT/s", "OLDEST", "DROPS/s", "CLOSES/s", "CPU"} {
		g.Columns = append(g.Columns, Column{Head: head, Right: true, Wide: head == "BYTES" || head == "CLOSES/s", Spare: true})
	}
	for _, s := range nodes {
		q := &s.Queued
		state, mark := standing(s)
		g.Rows = append(g.Rows, []Text{{S: Safe(name(s.Node))}, {state, mark}, {S: countCell(s.Connections.Total)}, {S: countCell(q.Late)}, {S: countCell(q.Messages)},
			{S: bytesCell(q.Bytes + q.UnackedBytes)}, {S: units.Figure(s.Delivered.S10)}, {S: rttCell(longestWait(s))}, {S: units.Figure(s.Dropped.S10)},
			{S: units.Figure(s.Closed.S10)}, {S: units.Percent(s.Process.CPUPercent)}})
	}
	return g
}

// ClosedBucket sums the closed connections that share the value of a label.
type ClosedBucket struct {
	Key     string            `json:"key"`
	Closed  int64             `json:"closed"`
	Drops   uint64            `json:"drops"`
	First   time.Time         `json:"first"`
	Last    time.Time         `json:"last"`
	Reasons map[string]uint64 `json:"reasons"`
}

// GroupClosed returns the n largest buckets of rows, which are sorted with the latest first.
func GroupClosed(rows []ClosedRow, label string, n int) []*ClosedBucket {
	all := map[string]*ClosedBucket{}
	for i := range rows {
		r := &rows[i]
		for _, key := range r.keys(label) {
			b := all[key]
			if b == nil {
				b = &ClosedBucket{Key: key, Last: r.At, Reasons: map[string]uint64{}}
				all[key] = b
			}
			b.Closed++
			b.Drops += r.Drops
			b.First = r.At
			b.Reasons[r.Reason]++
		}
	}
	list := slices.SortedFunc(maps.Values(all), func(a, b *ClosedBucket) int {
		return cmp.Or(cmp.Compare(b.Closed, a.Closed), cmp.Compare(a.Key, b.Key))
	})
	return list[:min(n, len(list))]
}

func (r *ClosedRow) keys(label string) []string {
	switch {
	case label == "reason":
		return []string{r.Reason}
	case label == "node":
		return []string{r.Node}
	}
	peer, _ := netip.ParseAddrPort(r.Peer) // an erased address has no subnet
	c := pushdapi.Labeled{Labels: r.Labels, Groups: r.Groups, Peer: peer.Addr()}
	return c.AppendKeys(nil, label)
}

// ClosedBuckets renders the result of GroupClosed for a total number of connections.
func ClosedBuckets(buckets []*ClosedBucket, total int, label string, now time.Time, wide bool, st Style) []string {
	if total == 0 {
		return []string{"no recently closed connection matches"}
	}
	g := &Grid{Columns: []Column{{Head: strings.ToUpper(label), Min: 9, Key: true}, {Head: "CLOSED", Right: true}, {Head: "DROPS", Right: true},
		{Head: "FIRST", Right: true}, {Head: "LAST", Right: true}, {Head: "REASONS", Flex: true}}}
	for _, b := range buckets {
		g.Rows = append(g.Rows, []Text{{S: Safe(or(b.Key))}, {S: countCell(b.Closed)}, dropCell(b.Drops),
			{S: when(b.First, now)}, {S: when(b.Last, now)}, {S: Safe(strings.Join(counts(b.Reasons, " "), ", "))}})
	}
	return append([]string{st.Apply(Strong, units.Plural(total, "recently closed connection")+", by "+label)}, g.Lines(st.Columns(wide), st)...)
}
