package conns

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

const (
	feedEvery       = time.Second
	feedSurveyEvery = 15 * time.Second       // how often the feed looks for new nodes
	feedWaitMax     = 500 * time.Millisecond // for the nodes in a round; a later response goes into a later round
)

// feedFleet is the result of a search for nodes.
type feedFleet struct {
	nodes  []feedNode
	absent map[string]string // why a node did not respond, by name
}

type feedNode struct {
	key, name string
	read      func(context.Context, pushdapi.FeedQuery) (*pushdapi.ClosedFeed, error)
}

// feedSource is a node that the feed reads.
type feedSource struct {
	feedNode
	cursor  string
	reading bool
}

type feedResponse struct {
	source *feedSource
	page   *pushdapi.ClosedFeed
	err    error
}

// feed merges the closes of several nodes. It polls each node with a cursor, so it misses nothing while a node
// upgrades or does not respond, for as long as that node remembers its closes. One goroutine owns it.
type feed struct {
	query pushdapi.FeedQuery
	notes io.Writer

	sources    map[string]*feedSource // by key
	problems   map[string]string      // the last that was reported, by node name
	incomplete bool                   // a node has had a problem
	responses  chan feedResponse
	reads      sync.WaitGroup

	// Of the current round:
	rows               []table.ClosedRow
	skipped, forgotten map[string]uint64
}

func newFeed(query pushdapi.FeedQuery, notes io.Writer) *feed {
	return &feed{query: query, notes: notes, sources: map[string]*feedSource{}, problems: map[string]string{},
		responses: make(chan feedResponse), skipped: map[string]uint64{}, forgotten: map[string]uint64{}}
}

// start gets the first cursors, and returns the number of nodes that take part.
func (f *feed) start(ctx context.Context, fleet feedFleet) (following int) {
	f.update(fleet)
	f.poll(ctx)
	f.await(ctx, nil)
	for _, s := range f.sources {
		if s.cursor != "" {
			following++
		}
	}
	return following
}

// run prints a round every second until ctx ends. If --for ends it, a last round follows.
func (f *feed) run(ctx context.Context, survey func(context.Context) (feedFleet, error), show func([]table.FeedEntry) error) error {
	readCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer f.reads.Wait()
	defer cancel()
	fleets := make(chan feedFleet)
	f.reads.Go(func() { surveyRepeatedly(readCtx, survey, fleets) })
	tick := time.NewTicker(feedEvery)
	defer tick.Stop()
	for {
		select {
		case fleet := <-fleets:
			f.update(fleet)
		case <-tick.C:
			err := f.round(readCtx, time.After(feedWaitMax), show)
			if err != nil {
				return err
			}
		case <-ctx.Done():
			if !app.TimeOver(ctx) {
				return nil
			}
			return f.round(readCtx, nil, show)
		}
	}
}

// surveyRepeatedly ends with ctx. It ignores errors, because the known nodes can still be read.
func surveyRepeatedly(ctx context.Context, survey func(context.Context) (feedFleet, error), to chan<- feedFleet) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(feedSurveyEvery):
		}
		fleet, err := survey(ctx)
		if err != nil {
			continue
		}
		select {
		case <-ctx.Done():
		case to <- fleet:
		}
	}
}

// update adds new nodes, and takes over new addresses.
func (f *feed) update(fleet feedFleet) {
	for _, n := range fleet.nodes {
		if f.sources[n.key] == nil {
			f.sources[n.key] = &feedSource{}
		}
		f.sources[n.key].feedNode = n
	}
	for _, name := range slices.Sorted(maps.Keys(fleet.absent)) {
		if f.problems[name] == "" {
			f.report(name, fleet.absent[name])
		}
	}
}

func (f *feed) round(ctx context.Context, deadline <-chan time.Time, show func([]table.FeedEntry) error) error {
	f.poll(ctx)
	f.await(ctx, deadline)
	entries := f.takeEntries(time.Now())
	if len(entries) == 0 {
		return nil
	}
	return show(entries)
}

// poll sends a request to each node that has none in progress. The requests end with ctx.
func (f *feed) poll(ctx context.Context) {
	for _, s := range f.sources {
		if s.reading {
			continue
		}
		s.reading = true
		q, read := f.query, s.read
		q.Cursor = s.cursor
		f.reads.Go(func() {
			page, err := read(ctx, q)
			select {
			case f.responses <- feedResponse{s, page, err}:
			case <-ctx.Done():
			}
		})
	}
}

// await takes responses until no request is in progress, or until the deadline, which may be nil.
func (f *feed) await(ctx context.Context, deadline <-chan time.Time) {
	pending := 0
	for _, s := range f.sources {
		if s.reading {
			pending++
		}
	}
	for range pending {
		select {
		case r := <-f.responses:
			f.take(r)
		case <-deadline:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (f *feed) take(r feedResponse) {
	s := r.source
	s.reading = false
	switch {
	case r.err != nil:
		f.report(s.name, app.Cause(r.err))
		return
	case r.page.Restarted:
		f.incomplete = true
		fmt.Fprintf(f.notes, "%s has restarted, so its last closes before the restart may be missing\n", table.Safe(s.name))
	case f.problems[s.name] != "":
		fmt.Fprintf(f.notes, "%s now takes part\n", table.Safe(s.name))
	}
	delete(f.problems, s.name)
	s.cursor = r.page.Cursor
	for _, row := range r.page.Rows {
		f.rows = append(f.rows, table.ClosedRow{Node: s.name, ClosedRow: row})
	}
	for reason, n := range r.page.Skipped {
		f.skipped[reason] += n
	}
	for reason, n := range r.page.Forgotten {
		f.forgotten[reason] += n
	}
}

// report prints a node's problem, unless it is the same as before.
func (f *feed) report(node, problem string) {
	f.incomplete = true
	if f.problems[node] != problem {
		fmt.Fprintf(f.notes, "%s cannot take part: %s\n", table.Safe(node), table.Safe(problem))
	}
	f.problems[node] = problem
}

// takeEntries ends a round.
func (f *feed) takeEntries(now time.Time) (entries []table.FeedEntry) {
	for _, row := range pushdapi.ShareByReason(f.rows, f.query.N, func(r *table.ClosedRow) *pushdapi.ClosedRow { return &r.ClosedRow }, f.skipped) {
		e := table.FeedEntry{Event: table.FeedClosed, Count: 1, ClosedRow: row}
		if row.Refused {
			e.Event = table.FeedRefused
		}
		entries = append(entries, e)
	}
	count := func(event string, by map[string]uint64) {
		for _, reason := range slices.Sorted(maps.Keys(by)) {
			e := table.FeedEntry{Event: event, Count: by[reason]}
			e.At, e.Reason = now, reason
			entries = append(entries, e)
		}
		clear(by)
	}
	count(table.FeedSkipped, f.skipped)
	count(table.FeedForgotten, f.forgotten)
	f.rows = nil
	return entries
}
