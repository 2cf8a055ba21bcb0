package conns

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Message shows what happened to a message.
func Message(e *app.Env) *cli.Command {
	since := &app.Span{}
	return &cli.Command{
		Name: "message", Category: "inspect", Usage: "show what happened to a message",
		UsageText: "pushctl message ID [--user USER] [--since TIME] [-n N]",
		Description: `ID is the message ID that the publisher assigned. Each node keeps a history of messages, without their payloads. The setting "history.bytes_max" limits the size of this history. The search covers the whole fleet, whichever node you query.

The exit status is 1 if no node has a record of the message. It is 3 if a node did not respond or keeps no history. It is also 3 if delivery is uncertain because a node's history does not go back to the time when the message was sent.

  pushctl message order-9
  pushctl message order-9 --user u-88121 -o json`,
		Flags: append([]cli.Flag{&cli.StringFlag{Name: "user", Usage: "show only the events of `USER`"}},
			historyFlags(since, "search only the most recent period of length `TIME`, such as 10m")...),
		Action: e.On(1, 1, func(o *app.Options, c *cli.Context) error {
			q, err := historyQuery(c, since)
			if err != nil {
				return err
			}
			if q.ID, q.User = c.Args().First(), c.String("user"); q.ID == "" {
				return app.Usagef("the message ID is empty; to find messages that were sent without an ID, use pushctl user USER --since 1h")
			}
			nodes, err := o.FleetClients(c.Context)
			if err != nil {
				return err
			}
			trail, err := gatherEvents(c.Context, nodes, q)
			if trail == nil {
				return err
			}
			addAcks(c.Context, nodes, trail)
			report := table.Conclude(q.ID, q.User, trail)
			checkStore(c.Context, nodes, report)
			switch {
			case err != nil:
			case len(trail.Events) == 0:
				err = app.Told(errors.New("no node has a record of the message"))
			case len(report.LateNodes) > 0:
				err = app.Told(app.Partial(fmt.Errorf("the result may be incomplete: the history on %s does not go back to when the message was sent", strings.Join(report.LateNodes, ", "))))
			case report.UserUnknown():
				err = app.Told(errors.New("no node has a record of the message for this user"))
			}
			return cmp.Or(o.Print(&app.View{Docs: []any{report}, Rows: app.Anys(trail.Events),
				Lines: func() []string { return table.Message(report, o.Now(), o.Wide(), o.Style) }}), err)
		}),
	}
}

func historyFlags(since *app.Span, usage string) []cli.Flag {
	return []cli.Flag{&cli.GenericFlag{Name: "since", Usage: usage, Value: since},
		&cli.IntFlag{Name: "n", Usage: "show at most `N` failures and N other events from each node's history", Value: pushdapi.EventsDefault}}
}

func historyQuery(c *cli.Context, since *app.Span) (q pushdapi.HistoryQuery, err error) {
	if q.N, q.Since = c.Int("n"), since.D; q.N < 1 || q.N > pushdapi.EventsMax {
		return q, app.Usagef("-n %d: expected 1 to %d", q.N, pushdapi.EventsMax)
	}
	return q, nil
}

// gatherEvents has the first node search its whole fleet, and the other nodes only themselves.
// The trail is nil if no node has answered. With a trail, an error says that it is incomplete.
func gatherEvents(ctx context.Context, nodes []*pushdapi.Client, q pushdapi.HistoryQuery) (*table.Trail, error) {
	a := app.Ask(ctx, nodes, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.FleetHistory, error) {
		q := q
		q.Here = node != nodes[0]
		return node.SearchHistory(ctx, q)
	})
	if len(a.Vals) == 0 {
		return nil, a.Err()
	}
	var silent []string
	for i, node := range nodes {
		if !slices.Contains(a.From, i) {
			silent = append(silent, cmp.Or(node.Name(), node.Addr()))
		}
	}
	trail := table.MergeEvents(a.Vals, silent)
	if blind := slices.Concat(trail.UnansweredNodes, trail.Off()); len(blind) > 0 {
		return trail, cmp.Or(a.Err(), app.Told(app.Partial(fmt.Errorf("no history is available from %s", strings.Join(blind, ", ")))))
	}
	return trail, nil
}

// addAcks looks up when the receivers of a stored message acknowledged it. An acknowledgement
// names no message, and may have reached another node, so each takes a query of its own.
func addAcks(ctx context.Context, nodes []*pushdapi.Client, trail *table.Trail) {
	written := trail.AwaitingAck()
	acks := make([]*pushdapi.HistoryEvent, min(len(written), table.LookupsMax))
	failed := make([]bool, len(acks))
	var lookups sync.WaitGroup
	for i := range acks {
		lookups.Go(func() {
			found, _ := gatherEvents(ctx, nodes, pushdapi.HistoryQuery{User: written[i].User, Acked: written[i].Seq, N: 1})
			if found != nil && len(found.Events) > 0 {
				acks[i] = &found.Events[0]
				acks[i].ID = written[i].ID
			} else { // the first query has reported its own silent nodes
				failed[i] = found == nil || len(found.UnansweredNodes) > len(trail.UnansweredNodes)
			}
		})
	}
	lookups.Wait()
	trail.AcksSkipped = len(written) - len(acks)
	for i, ack := range acks {
		if failed[i] {
			trail.AcksSkipped++
		} else if ack != nil && !slices.ContainsFunc(trail.Events, func(e pushdapi.HistoryEvent) bool {
			return e.Event == ack.Event && e.User == ack.User && e.Seq == ack.Seq // it covers several publishes
		}) {
			trail.Events = append(trail.Events, *ack)
		}
	}
	pushdapi.SortEvents(trail.Events)
}

// checkStore looks up whether the stored messages that were never written are still in the store.
// If a lookup fails, the verdict says that the message may have been deleted.
func checkStore(ctx context.Context, nodes []*pushdapi.Client, report *table.MessageReport) {
	var lookups sync.WaitGroup
	left := table.LookupsMax
	for i := range report.Outcomes {
		o := &report.Outcomes[i]
		if o.Outcome != pushdapi.EventStored || o.User == "" || o.Seq == 0 || left == 0 {
			continue
		}
		left--
		lookups.Go(func() {
			h, err := app.First(ctx, nodes, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.History, error) {
				return node.MessagesAfter(ctx, o.User, o.Seq-1)
			})
			var oldest struct{ Seq uint64 }
			if err == nil && (len(h.Messages) == 0 && h.Missed || len(h.Messages) > 0 && json.Unmarshal(h.Messages[0], &oldest) == nil) {
				o.InStore = new(oldest.Seq == o.Seq)
			}
		})
	}
	lookups.Wait()
}
