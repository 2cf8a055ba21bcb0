package table

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// TopRow is a row of top with the node it is on.
type TopRow struct {
	Node string `json:"node"`
	pushdapi.ConnRow
}

// TopView is top over one node or several.
type TopView struct {
	Nodes       []string
	At          time.Time
	By          string
	Window      int // seconds
	Connections int64
	WithQueue   int64
	Rows        []TopRow
	Links       []string // see SlowLinks
	Matched     *int64   // see pushdapi.Top
	Buckets     []pushdapi.Bucket
	Busiest     bool // no connection is slow, so Rows are the busiest
}

// Merge puts the answers of several nodes into one, the n worst rows first.
func Merge(tops []*pushdapi.Top, n int) *TopView {
	v := &TopView{}
	buckets := pushdapi.Buckets{}
	var matched int64
	for _, t := range tops {
		if t.Matched != nil {
			matched += *t.Matched
			v.Matched = &matched
		}
		for i := range t.Buckets {
			buckets.Add(t.Buckets[i].Key, &t.Buckets[i])
		}
		v.Nodes = append(v.Nodes, name(t.Node))
		v.By, v.Window = t.By, t.Window
		v.Connections += t.Connections
		v.WithQueue += t.WithQueue
		v.Links = append(v.Links, SlowLinks(t.Node, t.Links)...)
		if t.At.After(v.At) {
			v.At = t.At
		}
		for _, r := range t.Rows {
			v.Rows = append(v.Rows, TopRow{t.Node, r})
		}
	}
	v.Buckets = buckets.Worst(column.BucketRank(v.By), n)
	if by := column.Find(v.By); len(tops) > 1 && by != nil && by.Rank != nil {
		slices.SortStableFunc(v.Rows, func(a, b TopRow) int { return cmp.Compare(by.Rank(&b.ConnRow), by.Rank(&a.ConnRow)) })
	}
	if n > 0 && len(v.Rows) > n {
		v.Rows = v.Rows[:n]
	}
	return v
}

// SlowLinks tells of those that hold messages back before any connection has them.
func SlowLinks(node string, links []pushdapi.Link) (lines []string) {
	for _, l := range links {
		head := "link " + Safe(name(node)) + " → " + Safe(l.Node) + ": "
		switch {
		case l.Silent:
			lines = append(lines, head+"no response; messages to its users are dropped as unreachable")
		case l.WaitSeconds >= 0.5:
			lines = append(lines, fmt.Sprintf("%s%s queued, oldest %s, in %s, out %s", head, units.Count(l.Queued), units.Seconds(l.WaitSeconds), units.Rate(l.In.S10), units.Rate(l.Out.S10)))
		}
	}
	return lines
}

// ConnID names a connection where several nodes are in sight, which number
// their connections alike.
func ConnID(node, conn string) string { return name(node) + "/" + conn }

// ID is how a row's connection is named on a command line.
func (v *TopView) ID(r *TopRow) string {
	if len(v.Nodes) > 1 {
		return ConnID(r.Node, r.Conn)
	}
	return r.Conn
}

// markOf returns the mark for a cell's level.
func markOf(l column.Level) Mark {
	return [...]Mark{column.Plain: Plain, column.Faint: Faint, column.Warning: Warn, column.Bad: Bad}[l]
}

// TopTitle is the line above the table.
func TopTitle(v *TopView) string {
	who := "no node"
	switch len(v.Nodes) {
	case 0:
	case 1:
		who = Safe(v.Nodes[0])
	default:
		who = units.Plural(int64(len(v.Nodes)), "node")
	}
	left := fmt.Sprintf("%s  %s, %s queued, by %s", who, units.Plural(v.Connections, "connection"), units.Count(v.WithQueue), v.By)
	if v.Matched != nil {
		left = fmt.Sprintf("%s  %s of %s, by %s", who, units.Count(*v.Matched), units.Plural(v.Connections, "connection"), v.By)
	}
	clock := ""
	if !v.At.IsZero() {
		clock = Clock(v.At)
	}
	window := fmt.Sprintf(", window %d s", v.Window)
	if Width(left)+Width(window)+2+Width(clock) <= Columns {
		left += window
	}
	return strings.TrimRight(Sides(left, clock), " ")
}

// Clock is a time of day in the local zone, to a tenth of a second.
func Clock(t time.Time) string { return t.Local().Format("15:04:05.0") }

// TopGrid is the table of top; the marks add no meaning. A live view gives
// minimum widths to keep columns where they are.
func TopGrid(v *TopView, mins []int) *Grid {
	columns := column.All()
	g := &Grid{Columns: []Column{{Head: "NODE", Wide: true}}}
	sorted := column.Find(v.By)
	for _, c := range columns {
		shown := Column{Head: c.Head, Right: c.Text == nil, Min: c.Width, Flex: c.Flex, Wide: c.Wide, Spare: c.Spare}
		switch {
		case sorted == nil:
		case c.Name == sorted.Name:
			shown.Mark, shown.Wide, shown.Spare = Strong, false, false
		case c.Spare && sorted.Wide: // the sorted column takes its place
			shown.Wide = true
		case c.Name == "proto" && sorted.Spare:
			shown.Spare = true
		}
		g.Columns = append(g.Columns, shown)
	}
	for i := range mins {
		g.Columns[i].Min = max(g.Columns[i].Min, mins[i])
	}
	for i := range v.Rows {
		g.Rows = append(g.Rows, topCells(columns, v.Rows[i], v.ID(&v.Rows[i])))
	}
	return g
}

func topCells(columns []column.Column, r TopRow, id string) []Text {
	r.Conn = id
	cells := []Text{{S: Safe(name(r.Node))}}
	for _, c := range columns {
		cell := Text{S: Safe(c.Cell(&r.ConnRow))}
		if c.Level != nil {
			cell.Mark = markOf(c.Level(&r.ConnRow))
		}
		cells = append(cells, cell)
	}
	return cells
}

func dropCell(n uint64) Text {
	if n == 0 {
		return Text{S: units.Dash, Mark: Faint}
	}
	return Text{S: units.Large(float64(n)), Mark: Warn}
}

func rttCell(s float64) string {
	if s == 0 {
		return units.Dash
	}
	return units.Cell(s)
}

func countCell(n int64) string {
	if n == 0 {
		return units.Dash
	}
	return units.Large(float64(n))
}

func bytesCell(n int64) string {
	if n == 0 {
		return units.Dash
	}
	return units.Bytes(n)
}

func or(s string) string {
	if s == "" {
		return units.Dash
	}
	return s
}

// Top renders the whole screen of a single look.
func Top(v *TopView, wide bool, st Style) []string {
	lines := append([]string{st.Apply(Strong, TopTitle(v))}, v.Links...)
	if len(v.Rows) == 0 {
		return append(lines, NoRows(v))
	}
	lines = append(lines, TopGrid(v, nil).Lines(st.Columns(wide), st)...)
	if next := topNext(v); next != "" {
		lines = append(append(lines, ""), Next(next)...)
	}
	return lines
}

// NoRows says why there is nothing to show.
func NoRows(v *TopView) string {
	switch {
	case v.Connections == 0:
		return "no connections"
	case v.Matched != nil && *v.Matched == 0:
		return "no connection matches"
	case v.Matched != nil && v.By == "wait":
		return "none of them is waiting. To list the busiest, add --by out"
	case v.Matched != nil && v.By == "out":
		return "none of them has received a message lately"
	case v.Matched != nil:
		return "none of them has a value for " + v.By
	case v.WithQueue == 0 && slices.Contains([]string{"queued", "bytes", "wait", "drain"}, v.By):
		return "nothing is queued. To list the busiest connections: pushctl top --by out"
	}
	if v.By == "queued" || v.By == "drain" {
		return "no connection matches. To include delays in the network: pushctl top --by wait"
	}
	if v.By == "drops" || v.By == "rtt" || v.By == "lost" || v.By == "handled" {
		return "no connection matches, or none has data for " + v.By
	}
	return "no connection matches"
}

// topNext points at the worst row when there is something wrong with it.
func topNext(v *TopView) string {
	r := &v.Rows[0]
	var what []string
	if d := r.Drain; d.State == "growing" {
		w := "grows by " + units.Rate(d.Growth)
		if d.CapSeconds > 0 && d.CapSeconds < 3600 {
			w += ", limit in " + units.Seconds(round(d.CapSeconds))
		}
		what = append(what, w)
	}
	if r.Wait.State == "known" && r.Wait.Seconds >= 5 && len(what) == 0 {
		what = append(what, "waits "+units.Seconds(r.Wait.Seconds))
	}
	if r.HandledSeconds > pushdapi.Overdue.Seconds() && len(what) == 0 {
		what = append(what, "handles its messages after "+units.Seconds(r.HandledSeconds))
	}
	if r.Drops > 0 {
		what = append(what, "dropped "+units.Count(r.Drops))
	}
	if r.Lost >= 0.05 && r.Drops == 0 {
		what = append(what, "loses "+units.Rate(r.Lost))
	}
	if len(what) == 0 {
		return ""
	}
	id := Safe(v.ID(r))
	return fmt.Sprintf("%s %s: pushctl conn %s", id, strings.Join(what, ", "), id)
}
