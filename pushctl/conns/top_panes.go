package conns

import (
	"cmp"
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// pane is one of the tables of the live view.
type pane uint8

const (
	paneConns pane = iota
	paneNodes
	paneGroups
	paneClosed
	paneCount
)

// paneLook fetches a table other than paneConns.
func paneLook(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, p pane, q topQuery) (*app.View, error) {
	switch p {
	case paneGroups:
		return groupsLook(ctx, o, nodes, q)
	case paneClosed:
		return closedLook(ctx, o, nodes, closedQuery{selection: q.Select, search: q.search, n: q.N})
	}
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.Stats, error) { return c.Stats(ctx) })
	if len(a.Vals) == 0 {
		return nil, a.Err()
	}
	all := table.WorstNodesFirst(slices.DeleteFunc(a.Vals, func(s *pushdapi.Stats) bool { return !found(q.search, s.Node) }))
	return app.Each(all, func() []string { return table.TopNodes(all, o.Wide(), o.Style) }), a.Err()
}

// groupsLook searches the names of the groups, and not those of their members.
func groupsLook(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, q topQuery) (*app.View, error) {
	q.GroupBy = cmp.Or(q.GroupBy, "group")
	if q.search == "" {
		return topLook(ctx, o, nodes, q.TopQuery)
	}
	rows := q.N
	q.Where, q.N = "", bucketsPerNode
	a := gatherTop(ctx, nodes, q.TopQuery)
	if len(a.Vals) == 0 {
		return nil, a.Err()
	}
	for _, top := range a.Vals {
		top.Buckets = slices.DeleteFunc(top.Buckets, func(b pushdapi.Bucket) bool { return !found(q.search, b.Key) })
	}
	merged := table.Merge(a.Vals, rows)
	return app.Rows(merged.Buckets, func() []string {
		if len(merged.Buckets) == 0 {
			return []string{"no " + q.GroupBy + " matches"}
		}
		return table.TopBuckets(merged, q.GroupBy, o.Wide(), o.Style)
	}), a.Err()
}

// slowQueue is the queue length from which a connection is slow even if its wait is not known.
const slowQueue = 10

// slowOrBusy returns the connections for a query, or the busiest if the query is for waits and none is slow.
func (src topSource) slowOrBusy(q pushdapi.TopQuery) (*table.TopView, error) {
	q.GroupBy = ""
	v, err := src.top(q)
	slow := func(r table.TopRow) bool { return r.Bucket().Late > 0 || r.Queued >= slowQueue }
	if err != nil || q.By != "wait" || slices.ContainsFunc(v.Rows, slow) {
		return v, err
	}
	q.By = "out"
	busy, err := src.top(q)
	if err != nil || len(busy.Rows) == 0 {
		return v, err
	}
	busy.Busiest = true
	return busy, nil
}
