// Package diagnose has the commands that look for causes: why, probe, pprof and
// doctor.
package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/outside"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Bounds of how long why watches.
const (
	whyFor = 5 * time.Second
	whyMin = 500 * time.Millisecond
)

// whyMax bounds the connections of a user that are watched at once.
const whyMax = 32

// Why says who holds a connection back.
func Why(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "why", Category: "everyday", Usage: "find the cause of a slow connection",
		UsageText: "pushctl why ID|USER [--for TIME] [--no-probe]\npushctl why --pid P|--unit NAME [PEER] [--port N,…] [--for TIME]",
		Description: `The node watches the connection for a few seconds. If the node runs on this host and pushctl has permission, pushctl also probes the node's locks, garbage collector and run queue. The result ranks the possible causes with their evidence, or says that the evidence is inconclusive. If you name a user, the command analyses all of that user's connections, starting with the slowest.

With --pid or --unit, the command inspects any server on this host by reading the kernel's socket statistics. It attributes the delay to the client, the network or the server. By default, it analyses the slowest connection for each of these causes. If you give PEER (an IP address with an optional port), it analyses the connections from that address instead.

  pushctl why 3.1f20.2
  sudo pushctl why u-88121 --for 20s
  pushctl why 3.1f20.2 -o json | jq -r .kind
  pushctl why --pid 4711
  pushctl why --unit mosquitto 203.0.113.9`,
		Flags: app.Flags([]cli.Flag{
			&cli.DurationFlag{Name: "for", Value: whyFor, Usage: "watch for `TIME` (default: 5s)"},
			&cli.BoolFlag{Name: "no-probe", Usage: "use only the node's data, without probes"},
			&cli.BoolFlag{Name: "user", Usage: "treat the argument as a user, even if it looks like a connection ID"},
		}, outside.Flags()),
		BashComplete: app.FirstWord(connsInReach),
		Action: outside.Or(e.Here(0, 1, func(o *app.Options, c *cli.Context) error {
			if c.Bool("user") {
				return app.Usagef("--user needs a pushd node; it cannot be used with --pid or --unit")
			}
			d, err := watchTime(c)
			if err != nil {
				return err
			}
			return outside.Why(o, c, d)
		}), e.On(1, 1, func(o *app.Options, c *cli.Context) error {
			d, err := watchTime(c)
			if err != nil {
				return err
			}
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			w := &whying{Options: o, nodes: nodes, d: d, probe: !c.Bool("no-probe"), arg: c.Args().First()}
			if ref, err := app.ParseConn(w.arg); err == nil && !c.Bool("user") {
				return w.conn(c.Context, ref)
			}
			return w.user(c.Context)
		})),
	}
}

// watchTime is the value of --for.
func watchTime(c *cli.Context) (time.Duration, error) {
	d := c.Duration("for")
	if d < whyMin || d > pushdapi.WatchMax {
		return 0, app.Usagef("--for %s: expected %s to %s", d, whyMin, pushdapi.WatchMax)
	}
	return d, nil
}

// whying is one question why.
type whying struct {
	*app.Options
	nodes []*pushdapi.Client
	d     time.Duration
	probe bool
	arg   string
}

// whyAnswer is the answer about one connection.
type whyAnswer struct {
	Node string `json:"node"`
	Conn string `json:"conn"`
	User string `json:"user"`
	why.Verdict
	Seen  *pushdapi.Watched `json:"seen"`
	Locks *why.Locks        `json:"locks,omitempty"`
	Sched *why.Sched        `json:"sched,omitempty"`
	GC    *why.GC           `json:"gc,omitempty"`
	Ended int               `json:"ended,omitempty"` // connections of the user on the node, within the last minute

	Stored int64 `json:"stored_not_arrived,omitempty"` // see why.Evidence
}

// whyRow is the same as a row.
type whyRow struct {
	Node     string   `json:"node"`
	Conn     string   `json:"conn"`
	User     string   `json:"user"`
	Kind     why.Kind `json:"kind"`
	Cause    string   `json:"cause"`
	Held     float64  `json:"held"`
	Score    float64  `json:"score"` // of the strongest candidate
	Sentence string   `json:"sentence"`
}

// conn explains the connection that the argument names, on whichever node.
func (w *whying) conn(ctx context.Context, ref app.ConnRef) error {
	nodes, err := ref.Among(ctx, w.nodes)
	if err != nil {
		return err
	}
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) ([]*whyAnswer, error) {
		all, gone, err := w.explain(ctx, c, []string{ref.Id})
		return all, cmp.Or(gone[ref.Id], err)
	})
	err = a.Known()
	if len(a.Vals) == 0 {
		return app.GoneHint(err)
	}
	return cmp.Or(w.show(a.Vals, w.links(ctx)), err)
}

// links tells of what waits between nodes, which no connection shows.
func (w *whying) links(ctx context.Context) (notes []string) {
	for _, s := range app.Ask(ctx, w.nodes, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.Stats, error) { return c.Stats(ctx) }).Vals {
		notes = append(notes, table.SlowLinks(s.Node, s.Links)...)
	}
	return notes
}

// whyFound is the connections of a user on one node.
type whyFound struct {
	*pushdapi.Client
	info *pushdapi.UserInfo
}

// reported describes the latest failure that the user's client has reported to any node.
func (w *whying) reported(found []whyFound) []string {
	var all []*pushdapi.UserInfo
	for _, f := range found {
		all = append(all, f.info)
	}
	return table.Gather(w.arg, all).ReportLines()
}

// user explains all connections of the user that the argument names.
func (w *whying) user(ctx context.Context) error {
	found := app.Ask(ctx, w.nodes, func(ctx context.Context, c *pushdapi.Client) (whyFound, error) {
		info, err := c.User(ctx, w.arg)
		return whyFound{c, info}, err
	})
	if len(found.Vals) == 0 {
		return found.Err()
	}
	left, more := whyMax, 0
	var online []*pushdapi.Client
	ids := map[*pushdapi.Client][]string{}
	unanswered := 0
	var elsewhere []pushdapi.UserInfo
	for _, f := range found.Vals {
		unanswered += f.info.Unanswered
		elsewhere = append(elsewhere, f.info.Elsewhere...)
		s := f.info.Sessions
		if len(s) == 0 {
			continue
		}
		slices.SortStableFunc(s, func(a, b pushdapi.UserConn) int { return cmp.Compare(b.Queued, a.Queued) })
		more += max(0, len(s)-left)
		for _, row := range s[:min(left, len(s))] {
			ids[f.Client] = append(ids[f.Client], row.Conn)
		}
		left -= min(left, len(s))
		online = append(online, f.Client)
	}
	if len(online) == 0 && unanswered > 0 {
		return app.Advise(fmt.Errorf("cannot inspect %s of %s: the event loop is too busy to respond", units.Plural(int64(unanswered), "connection"), table.Safe(w.arg)),
			"  find the load     pushctl stats, pushctl probe cpu")
	}
	for _, there := range elsewhere {
		if len(online) == 0 && there.Connections() > 0 {
			return app.Advise(fmt.Errorf("%s is connected to %s, which was not queried or did not respond", table.Safe(w.arg), table.Safe(there.Node)),
				"  query all nodes   pushctl --context NAME why "+table.Safe(w.arg))
		}
	}
	if len(online) == 0 {
		return w.absent(ctx, found)
	}
	var mu sync.Mutex
	notes := w.reported(found.Vals)
	if more > 0 {
		notes = append(notes, fmt.Sprintf("and %s; the connections above have the longest queues", units.Plural(int64(more), "more connection")))
	}
	if unanswered > 0 {
		notes = append(notes, fmt.Sprintf("and %s on an event loop that is too busy to respond: pushctl stats", units.Plural(int64(unanswered), "connection")))
	}
	explained, inFleet := false, sync.OnceValue(func() int { return w.endedInFleet(ctx, online[0]) })
	a := app.Ask(ctx, online, func(ctx context.Context, c *pushdapi.Client) ([]*whyAnswer, error) {
		all, gone, err := w.explain(ctx, c, ids[c])
		_, ended, _ := w.closed(ctx, c) // without it nothing is said of it
		ended = max(ended, inFleet())
		mu.Lock()
		defer mu.Unlock()
		for _, id := range slices.Sorted(maps.Keys(gone)) {
			notes = append(notes, fmt.Sprintf("%s closed while it was being watched: pushctl closed", id))
		}
		note := fmt.Sprintf("The user reconnects often: %s closed within the last minute, see pushctl closed", units.Plural(int64(ended), "connection"))
		if ended >= restless && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
		for _, x := range all {
			explained, x.Ended = true, ended
		}
		return all, err
	})
	if !explained && a.Err() == nil {
		return w.absent(ctx, found) // it is just reconnecting
	}
	if err := w.show(a.Vals, append(notes, w.links(ctx)...)); err != nil {
		return err
	}
	return cmp.Or(a.Err(), found.Err())
}

// explain has a node watch its connections, and probes it meanwhile. gone are
// those that ended before they could be explained.
func (w *whying) explain(ctx context.Context, c *pushdapi.Client, ids []string) (all []*whyAnswer, gone map[string]error, err error) {
	gone = map[string]error{}
	seen, errs := make([]*pushdapi.Watched, len(ids)), make([]error, len(ids))
	var probed probed
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() { probed = w.look(ctx, c) }) // ends after w.d, or with ctx
	var stats *pushdapi.Stats
	wg.Go(func() { stats, _ = c.Stats(ctx) }) // without them, the verdict only lacks the incident
	var watches sync.WaitGroup
	for i, id := range ids {
		watches.Go(func() { seen[i], errs[i] = c.Watch(ctx, id, w.d) })
	}
	watches.Wait()
	if !slices.ContainsFunc(seen, func(s *pushdapi.Watched) bool { return s != nil }) {
		cancel() // nothing to explain
	}
	wg.Wait()
	var stored int64 // the connections have one user
	if i := slices.Index(errs, nil); i >= 0 {
		var unread error
		stored, unread = w.notArrived(ctx, c, seen[i])
		if unread != nil {
			probed.missing = append(probed.missing, why.Missing{What: "stored messages", Why: app.Cause(unread)})
		}
	}
	for i, s := range seen {
		switch {
		case errs[i] == nil:
			answer := answerOf(s, &probed, stored, incidentOf(stats, &s.Conn))
			app.Located(answer.Try, &s.Conn, len(w.nodes))
			all = append(all, answer)
		case app.IsNotFound(errs[i]):
			gone[ids[i]] = errs[i]
		default:
			err = cmp.Or(err, errs[i])
		}
	}
	return all, gone, err
}

// incidentOf returns the largest open incident that concerns the application and the node of a connection, or nil.
func incidentOf(s *pushdapi.Stats, c *pushdapi.Conn) *pushdapi.Incident {
	if s == nil || s.Impact == nil {
		return nil
	}
	for _, i := range s.Impact.Incidents {
		if (i.App == "" || i.App == c.App) && (len(i.Nodes) == 0 || slices.Contains(i.Nodes, c.Node)) {
			return &i
		}
	}
	return nil
}

func answerOf(s *pushdapi.Watched, p *probed, stored int64, incident *pushdapi.Incident) *whyAnswer {
	a := &whyAnswer{Node: s.Conn.Node, Conn: s.Conn.Conn, User: s.Conn.User, Seen: s, Locks: p.locks, Sched: p.sched, GC: p.gc, Stored: stored}
	a.Verdict = why.Judge(why.Evidence{Seen: s, Locks: p.locks, Sched: p.sched, GC: p.gc, Stored: stored, Incident: incident, Missing: p.missing})
	return a
}

// show prints answers, the worst first.
func (w *whying) show(nodes [][]*whyAnswer, notes []string) error {
	all := slices.Concat(nodes...)
	slices.SortStableFunc(all, func(a, b *whyAnswer) int { return cmp.Compare(b.Held, a.Held) })
	v := &app.View{Docs: app.Anys(all), Lines: func() []string {
		last := map[string]*whyAnswer{} // of a node: there is said what is missing
		for _, a := range all {
			last[a.Node] = a
		}
		return append(app.Blocks(all, func(a *whyAnswer) []string {
			verdict := a.Verdict
			if last[a.Node] != a {
				verdict.Missing = nil
			}
			return table.Why(a.Seen, &verdict, w.Wide(), w.Style)
		}), notes...)
	}}
	for _, a := range all {
		v.Rows = append(v.Rows, &whyRow{a.Node, a.Conn, a.User, a.Kind, a.Cause, a.Held, a.Candidates[0].Score, a.Sentence})
	}
	return w.Print(v)
}

// connsOffered is how many connections a shell is offered.
const connsOffered = 20

// connsInReach are the connections that wait longest on the node that a line
// names, and their users.
func connsInReach(t *app.Typing) (out []app.Candidate) {
	n := t.Node()
	if n == nil {
		return nil
	}
	top, err := n.Top(t.Ctx, pushdapi.TopQuery{By: "wait", N: connsOffered})
	if err != nil {
		return nil
	}
	for _, r := range top.Rows {
		out = append(out, app.Candidate{Word: r.Conn, Text: r.User})
		if r.User != "" {
			out = append(out, app.Candidate{Word: r.User, Text: r.Conn})
		}
	}
	return out
}

// probed is what probes of a node's process saw.
type probed struct {
	locks   *why.Locks
	sched   *why.Sched
	gc      *why.GC
	missing []why.Missing
}

// withoutProbes is what is missed when nothing can be probed.
const withoutProbes = "lock, run queue and GC probes"
