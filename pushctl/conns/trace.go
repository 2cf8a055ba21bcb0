package conns

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Trace follows one user's messages.
func Trace(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "trace", Category: "inspect", Usage: "trace one user's messages live",
		UsageText: "pushctl trace USER [--for TIME]",
		Description: `The trace shows each message that is queued, written or dropped, and each connection that opens, stalls or closes. In a fleet, it also shows where a message was published and where it arrived. Each timestamp comes from the clock of the node that reported the event. A line marked "lost" means that events were skipped because the trace could not keep up. The node never slows down for a trace.

  pushctl trace u-88121 --for 30s
  pushctl trace u-88121 -o ndjson | jq 'select(.event == "drop")'`,
		Flags: []cli.Flag{&cli.DurationFlag{Name: "for", Usage: "stop after `TIME`", Value: 30 * time.Second}},
		Action: e.On(1, 1, func(o *app.Options, c *cli.Context) error {
			if c.Duration("for") <= 0 {
				return app.Usagef("--for %s: expected a positive duration", c.Duration("for"))
			}
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context, c.Duration("for"))
			defer cancel()
			return trace(ctx, o, nodes, c.Args().First())
		}),
	}
}

// tracer prints the events of several nodes as they come.
type tracer struct {
	*app.Options
	several bool // nodes
	print   func(*app.View) error
	mu      sync.Mutex // one event at a time
	begun   bool
	counts  map[string]int64
	events  int64
}

func trace(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, user string) error {
	t := &tracer{Options: o, print: o.Printer(), several: len(nodes) > 1, counts: map[string]int64{}}
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (struct{}, error) {
		return struct{}{}, c.Trace(ctx, user, t.event)
	})
	if o.ForPeople() && len(a.Vals) > 0 {
		fmt.Fprintln(o.Out, strings.Join(t.summary(user), "\n"))
	}
	err := a.Err()
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

func (t *tracer) event(ev pushdapi.TraceEvent) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.events++
	t.counts[ev.Event]++
	if !t.ForPeople() {
		return t.print(app.One(ev, nil))
	}
	node := func(name string) string {
		if !t.several {
			return ""
		}
		return table.Pad(table.Safe(name), 9, false) + " "
	}
	if !t.begun {
		t.begun = true
		fmt.Fprintln(t.Out, node("NODE")+table.TraceHead(t.Style))
	}
	_, err := fmt.Fprintln(t.Out, node(ev.Node)+table.Trace(&ev, t.Wide(), t.Style))
	return err
}

func (t *tracer) summary(user string) []string {
	if t.events == 0 {
		return []string{fmt.Sprintf("no events. Check whether %s is connected:  pushctl top --where 'user == \"%s\"'", table.Safe(user), table.Safe(user))}
	}
	var items []string
	for _, k := range slices.Sorted(maps.Keys(t.counts)) {
		items = append(items, k+" "+units.Count(t.counts[k]))
	}
	return []string{"", units.Plural(t.events, "event") + ": " + strings.Join(items, ", ")}
}
