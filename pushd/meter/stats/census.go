package stats

import (
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
)

// bucketsMax limits the keys of a census. Late connections may add as many again. The rest count under "(other)".
const bucketsMax = 50_000

// Census answers a query that selects or groups by labels, which are not in the columns.
type Census struct {
	scanner Scanner
	begin   time.Time
	matched int64
	buckets pushdapi.Buckets
	keys    []string
}

// NewCensus begins a query. It takes over srcs, which are indexed by loop.
func NewCensus(q Query, srcs []Source) *Census {
	for i := range srcs {
		srcs[i].selected = make([]uint16, srcs[i].Cols.Used.Load())
	}
	return &Census{scanner: Scanner{q: q, win: decay.Index(q.Window), srcs: srcs}, begin: time.Now(), buckets: pushdapi.Buckets{}}
}

func (src *Source) selects(slot, ident uint32) bool {
	return src.selected == nil || int(slot) < len(src.selected) && src.selected[slot] == uint16(ident>>16)
}

// Add counts a connection if it passes the filters of the query.
func (c *Census) Add(h push.Handle, labels *pushdapi.Labeled, nowMs uint64) {
	s, slot := &c.scanner, h.Slot()
	src := &s.srcs[h.Loop()]
	e := entry{src: uint32(h.Loop()), slot: slot, win: src.Cols.window(slot), ident: atomic.LoadUint32(&src.Cols.Ident[slot])}
	if int(slot) >= len(src.selected) || uint16(e.ident>>16) != h.Gen() || !s.q.Select.Match(labels) {
		return
	}
	s.now = nowMs
	if (s.q.Where != nil || s.q.GroupBy != "") && !c.passes(&e) {
		return
	}
	c.matched++
	if s.q.GroupBy == "" {
		src.selected[slot] = h.Gen()
		return
	}
	one := s.row.Bucket()
	c.keys = labels.AppendKeys(c.keys[:0], s.q.GroupBy)
	for _, key := range c.keys {
		if len(c.buckets) >= bucketsMax*int(1+one.Late) && c.buckets[key] == nil {
			key = "(other)"
		}
		c.buckets.Add(key, &one)
	}
}

// passes describes a connection in the scanner's row, and applies the query's expression.
func (c *Census) passes(e *entry) bool {
	s := &c.scanner
	s.row = pushdapi.ConnRow{}
	if s.q.Where == nil {
		return s.describe(e, &s.row, &s.noNames)
	}
	return s.describe(e, &s.row, s.q.Where) && s.q.Where.Match(&s.row)
}

// Top returns the answer, and ends the census.
func (c *Census) Top(nowMs uint64) pushdapi.Top {
	s := &c.scanner
	top := s.Top(s.q, nowMs, s.srcs)
	top.Matched = &c.matched
	top.Buckets = c.buckets.Worst(column.BucketRank(top.By), s.q.N)
	top.TookSeconds = time.Since(c.begin).Seconds()
	return top
}
