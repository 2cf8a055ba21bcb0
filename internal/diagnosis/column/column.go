// Package column declares each column of pushctl top once: its head, its cell, its rank and its value in a filter.
// Nodes rank and filter with these declarations, and pushctl merges and renders with them. A new column needs a
// field in pushdapi.ConnRow and an entry in All. Tests then fail until the node, --group-by and --pid handle it.
package column

import (
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Row is one connection in top.
type Row = pushdapi.ConnRow

// Column is one column of top.
type Column struct {
	Name string // for sorting and in filters; "" for a column that is only shown
	Head string

	// Text or Number is the value in a filter. Dimension says which units a Number may be compared with.
	Text      func(*Row) string
	Number    func(*Row) float64
	Dimension quantity.Dimension

	// Rank orders the rows, the highest first. It is 0 for a row that is not worth listing, and nil for a column that
	// cannot be sorted by. RankBucket does the same for the sums of --group-by; without it, they rank by their queues.
	Rank       func(*Row) float64
	RankBucket func(*pushdapi.Bucket) float64

	Cell  func(*Row) string
	Level func(*Row) Level // nil for a cell that is always Plain

	Width int  // at least, so that a live view is stable
	Flex  bool // the cell may be cut
	Wide  bool // shown only with -o wide, or when the rows are sorted by it
	Spare bool // the first to give way in a narrow table
}

// Level says how much attention a cell deserves.
type Level uint8

// The levels.
const (
	Plain Level = iota
	Faint
	Warning
	Bad
)

// All returns the columns in the order of the table.
func All() []Column {
	return []Column{
		text(Column{Name: "conn", Head: "CONN", Width: 9}, func(r *Row) string { return r.Conn }),
		text(Column{Name: "user", Head: "USER", Width: 9, Flex: true}, func(r *Row) string { return r.User }),
		text(Column{Name: "proto", Head: "PROTO"}, func(r *Row) string { return r.Proto }),
		{Name: "age", Head: "AGE", Wide: true, Dimension: quantity.Time,
			Number: func(r *Row) float64 { return r.AgeSeconds }, Cell: func(r *Row) string { return units.Cell(r.AgeSeconds) }},
		sortable(Column{Name: "queued", Head: "QUEUED", Dimension: quantity.Count}, units.Large,
			func(r *Row) float64 { return float64(r.Queued) }, func(b *pushdapi.Bucket) float64 { return float64(b.Queued) }),
		sortable(Column{Name: "bytes", Head: "BYTES", Width: 6, Spare: true, Dimension: quantity.Size}, func(v float64) string { return units.Bytes(int64(v)) },
			func(r *Row) float64 { return float64(r.WaitingBytes()) }, func(b *pushdapi.Bucket) float64 { return float64(b.Bytes) }),
		sortable(Column{Name: "peak", Head: "PEAK", Wide: true, Dimension: quantity.Count}, Mean,
			func(r *Row) float64 { return r.Peak }, nil),
		sortable(Column{Name: "in", Head: "IN/s", Width: 5, Dimension: quantity.Rate}, units.Figure,
			func(r *Row) float64 { return r.In }, func(b *pushdapi.Bucket) float64 { return b.In }),
		sortable(Column{Name: "out", Head: "OUT/s", Width: 5, Dimension: quantity.Rate}, units.Figure,
			func(r *Row) float64 { return r.Out }, func(b *pushdapi.Bucket) float64 { return b.Out }),
		{Head: "OUT B/s", Wide: true, Cell: func(r *Row) string { return units.ByteRate(r.BytesOut) }},
		silentLast(estimate(Column{Name: "wait", Head: "WAIT", RankBucket: func(b *pushdapi.Bucket) float64 { return b.WaitSeconds }},
			func(r *Row) pushdapi.Estimate { return r.Wait })),
		orSilent(estimate(Column{Name: "drain", Head: "DRAIN"},
			func(r *Row) pushdapi.Estimate { return r.Drain })),
		{Head: "LIMIT IN", Wide: true, Cell: limitIn},
		harmful(sortable(Column{Name: "drops", Head: "DROPS", Dimension: quantity.Count}, units.Large,
			func(r *Row) float64 { return float64(r.Drops) }, func(b *pushdapi.Bucket) float64 { return float64(b.Drops) })),
		sortable(Column{Name: "rtt", Head: "RTT", Wide: true, Dimension: quantity.Time}, units.Cell,
			func(r *Row) float64 { return r.RTTSeconds }, func(b *pushdapi.Bucket) float64 { return b.RTTSeconds }),
		harmful(sortable(Column{Name: "lost", Head: "LOST/s", Wide: true, Dimension: quantity.Rate}, units.Figure,
			func(r *Row) float64 { return r.Lost }, func(b *pushdapi.Bucket) float64 { return b.Lost })),
		sortable(Column{Name: "silent", Head: "SILENT", Wide: true, Dimension: quantity.Time}, units.Cell,
			func(r *Row) float64 { return r.SilentSeconds }, func(b *pushdapi.Bucket) float64 { return float64(b.Silent) }),
		sortable(Column{Name: "handled", Head: "HANDLED", Wide: true, Dimension: quantity.Time}, units.Cell,
			func(r *Row) float64 { return r.HandledSeconds }, func(b *pushdapi.Bucket) float64 { return b.HandledSeconds }),
	}
}

// Default is the column that top sorts by unless it is given another.
const Default = "wait"

// Find returns the column with a name, or nil.
func Find(name string) *Column {
	all := All()
	i := slices.IndexFunc(all, func(c Column) bool { return c.Name == name })
	if i < 0 || name == "" {
		return nil
	}
	return &all[i]
}

// Fields returns the names that a filter may use.
func Fields() (names []string) {
	for _, c := range All() {
		if c.Name != "" {
			names = append(names, c.Name)
		}
	}
	return names
}

// Sortable returns the names of the columns that can be sorted by, the default first.
func Sortable() []string {
	names := []string{Default}
	for _, c := range All() {
		if c.Rank != nil && c.Name != Default {
			names = append(names, c.Name)
		}
	}
	return names
}

// BucketOrder returns the name of the column that ranks buckets in place of the column with a name. Buckets lack some columns.
func BucketOrder(name string) string {
	if c := Find(name); c != nil && c.RankBucket != nil {
		return name
	}
	return "queued"
}

// BucketRank returns the rank of buckets for the column with a name; see BucketOrder.
func BucketRank(name string) func(*pushdapi.Bucket) float64 {
	return Find(BucketOrder(name)).RankBucket
}

func text(c Column, value func(*Row) string) Column {
	c.Text = value
	c.Cell = func(r *Row) string {
		if value(r) == "" {
			return units.Dash
		}
		return value(r)
	}
	return c
}

// sortable completes a column whose value is also its rank. Its cell is a dash for 0.
func sortable(c Column, format func(float64) string, value func(*Row) float64, bucket func(*pushdapi.Bucket) float64) Column {
	c.Number, c.Rank, c.RankBucket = value, value, bucket
	c.Cell = func(r *Row) string {
		if value(r) == 0 {
			return units.Dash
		}
		return format(value(r))
	}
	return c
}

// harmful marks every value above 0.
func harmful(c Column) Column {
	c.Level = func(r *Row) Level {
		if c.Number(r) == 0 {
			return Faint
		}
		return Warning
	}
	return c
}

func estimate(c Column, value func(*Row) pushdapi.Estimate) Column {
	c.Width, c.Dimension = 6, quantity.Time
	c.Number = func(r *Row) float64 { return seconds(value(r)) }
	c.Rank = func(r *Row) float64 { return EstimateRank(value(r), r.Queued) }
	c.Cell = func(r *Row) string { return Estimate(value(r)) }
	c.Level = func(r *Row) Level { return EstimateLevel(value(r)) }
	return c
}

// WaitRank orders waits in seconds. A silent client ranks just below the clients that wait for a second, so that
// absent phones displace no slow reader, and short queues displace no stalled client.
func WaitRank(wait float64, silent bool) float64 {
	if silent {
		return min(wait, 1-0.1/(1+wait))
	}
	return wait
}

// silentLast ranks the column of waits by WaitRank.
func silentLast(c Column) Column {
	c.Rank = func(r *Row) float64 {
		wait := r.Wait
		wait.Seconds = WaitRank(wait.Seconds, r.SilentSeconds > 0)
		return EstimateRank(wait, r.Queued)
	}
	return c
}

// orSilent shows a client's silence in place of a forecast.
func orSilent(c Column) Column {
	forecast := c.Cell
	c.Cell = func(r *Row) string {
		if r.SilentSeconds > 0 {
			return "silent"
		}
		return forecast(r)
	}
	return c
}

// seconds is an estimate in a filter. An unsure one compares as false with everything.
func seconds(e pushdapi.Estimate) float64 {
	switch e.State {
	case "growing":
		return math.Inf(1)
	case "unsure":
		return math.NaN()
	}
	return e.Seconds
}

// EstimateRank puts growing queues first, and among them the one that is full soonest. Known times follow, and then
// unsure ones by the length of their queue.
func EstimateRank(e pushdapi.Estimate, queued int64) float64 {
	switch e.State {
	case "growing":
		return math.MaxFloat64 / (1 + e.CapSeconds)
	case "known":
		return 1 + e.Seconds
	case "unsure":
		return 1 - 1/(2+float64(queued))
	}
	return 0
}

// Estimate returns the cell of a time that may be unknown: 1m44s, never, unsure, or a dash.
func Estimate(e pushdapi.Estimate) string {
	switch e.State {
	case "known":
		return units.Cell(e.Seconds)
	case "growing":
		return "never"
	case "unsure":
		return "unsure"
	}
	return units.Dash
}

// EstimateLevel returns the level of such a cell.
func EstimateLevel(e pushdapi.Estimate) Level {
	switch {
	case e.State == "growing":
		return Bad
	case e.State != "known":
		return Faint
	case e.Seconds >= 5:
		return Warning
	}
	return Plain
}

// Mean returns the cell of an average number of messages.
func Mean(v float64) string {
	switch {
	case v == 0:
		return units.Dash
	case v >= 10:
		return units.Large(v)
	}
	return units.Figure(v)
}

func limitIn(r *Row) string {
	if r.Drain.State != "growing" {
		return units.Dash
	}
	return units.Cell(r.Drain.CapSeconds)
}
