package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// whyAbsent is the answer about a user without a connection.
type whyAbsent struct {
	Node   string               `json:"node"` // that was asked
	User   string               `json:"user"`
	Kind   string               `json:"kind"`            // absent, reconnecting or refused
	Replay int                  `json:"replay"`          // messages kept for when it comes back
	Ended  int                  `json:"ended,omitempty"` // connections within the last minute
	Last   []pushdapi.ClosedRow `json:"last,omitempty"`  // connections that it had, the latest first
}

// closedLook is how many closed connections of a node are searched for those of
// a user, whyLast how many of them are told. From restless connections on that
// ended within a minute, a user comes and goes.
const (
	closedLookMax = 10_000
	whyLast       = 3
	restless      = 2
)

// closed returns the last connections of the user that ended on a node, and how
// many did within the last minute.
func (w *whying) closed(ctx context.Context, c *pushdapi.Client) (rows []pushdapi.ClosedRow, ended int, err error) {
	rows, err = c.Closed(ctx, "", closedLookMax)
	rows = slices.DeleteFunc(rows, func(r pushdapi.ClosedRow) bool { return cmp.Or(r.User, r.ClaimedUser) != w.arg })
	for _, r := range rows {
		if !r.Refused && time.Since(r.At) < time.Minute {
			ended++
		}
	}
	return rows[:min(whyLast, len(rows))], ended, err
}

// endedInFleet counts the user's connections that ended within the last minute on any node, because
// a client that reconnects may reach another node each time. It is 0 without a history.
func (w *whying) endedInFleet(ctx context.Context, c *pushdapi.Client) (ended int) {
	all, err := c.SearchHistory(ctx, pushdapi.HistoryQuery{User: w.arg, Since: time.Minute, N: pushdapi.EventsMax})
	if err != nil {
		return 0
	}
	for _, n := range all.Nodes {
		for _, e := range n.Events {
			if e.Event == pushdapi.EventClosed {
				ended++
			}
		}
	}
	return ended
}

// errAbsent is what the exit status tells.
type absentError struct{ user string }

func (e *absentError) Error() string { return table.Safe(e.user) + " has no connection" }

// absent tells of a user without a connection what is known, and fails.
func (w *whying) absent(ctx context.Context, found *app.Answers[whyFound]) error {
	a := app.Ask(ctx, found.Vals, func(ctx context.Context, c whyFound) (*whyAbsent, error) {
		rows, ended, err := w.closed(ctx, c.Client)
		x := &whyAbsent{Node: c.Addr(), User: w.arg, Kind: "absent", Replay: c.info.Replay, Last: rows, Ended: ended}
		return x, err
	})
	if len(a.Vals) == 0 {
		return a.Err()
	}
	ended := 0
	for _, x := range a.Vals {
		ended += x.Ended
	}
	if ended = max(ended, w.endedInFleet(ctx, found.Vals[0].Client)); ended >= restless {
		for _, x := range a.Vals {
			x.Kind = "reconnecting"
		}
	}
	if lastRefusal(a.Vals) != nil {
		for _, x := range a.Vals {
			x.Kind = string(why.Refused)
		}
	}
	unseen := unseenNodes(found)
	err := w.Print(app.Each(a.Vals, func() []string { return absentLines(a.Vals, ended, unseen, w.reported(found.Vals)) }))
	// One of the silent ones may have it.
	return cmp.Or(err, a.Err(), found.Err(), app.Told(&absentError{w.arg}))
}

// lastRefusal returns the user's latest connection on any node if it was refused, and otherwise nil.
func lastRefusal(all []*whyAbsent) *pushdapi.ClosedRow {
	var latest *pushdapi.ClosedRow
	for _, a := range all {
		if len(a.Last) > 0 && (latest == nil || a.Last[0].At.After(latest.At)) {
			latest = &a.Last[0]
		}
	}
	if latest == nil || !latest.Refused {
		return nil
	}
	return latest
}

// unseenNodes returns the number of nodes that did not respond to pushctl, or to any node that was asked.
func unseenNodes(found *app.Answers[whyFound]) int {
	unseen := slices.Clone(found.Vals[0].info.UnansweredNodes)
	for _, f := range found.Vals {
		unseen = slices.DeleteFunc(unseen, func(node string) bool { return !slices.Contains(f.info.UnansweredNodes, node) })
	}
	return max(len(unseen), len(found.Silent))
}

func absentLines(all []*whyAbsent, ended, unseen int, reported []string) []string {
	user := table.Safe(all[0].User)
	lines := []string{user + " has no connection."}
	if len(all) > 1 {
		lines = []string{fmt.Sprintf("%s has no connection on any of %d nodes.", user, len(all))}
	}
	if unseen > 0 {
		lines = []string{fmt.Sprintf("%s was not found, but may be on %s that did not respond.", user, units.Plural(int64(unseen), "node"))}
	}
	if ended >= restless {
		lines = []string{fmt.Sprintf("%s reconnects often: %s closed within the last minute.", user, units.Plural(int64(ended), "connection"))}
	}
	if r := lastRefusal(all); r != nil {
		text := fmt.Sprintf("%s cannot connect: the last attempt with that name was refused at %s (%s).", user, r.At.Local().Format("15:04:05"), table.Safe(cmp.Or(r.Detail, r.Reason)))
		lines = table.Wrap(text, "  ", table.Columns)
	}
	lines = append(lines, reported...)
	known := false
	for _, a := range all {
		for _, r := range a.Last {
			known = true
			text := fmt.Sprintf("%s closed %s (%s) after %s, delivered %s", r.Conn, r.At.Local().Format("15:04:05"), table.Safe(r.Reason),
				units.Seconds(r.AgeSeconds), units.Count(r.Delivered))
			if r.Refused {
				text = fmt.Sprintf("%s refused %s (%s) from %s", r.Conn, r.At.Local().Format("15:04:05"), table.Safe(r.Reason), table.Safe(r.Peer))
			}
			if r.Detail != "" {
				text += ", " + table.Safe(r.Detail)
			}
			if r.Queued > 0 {
				text += fmt.Sprintf(", %s left in its queue", units.Plural(r.Queued, "message"))
			}
			lines = append(lines, table.Wrap(text, "  ", table.Columns)...)
		}
		if a.Replay > 0 {
			lines = append(lines, fmt.Sprintf("The replay buffer holds %s for this user.", units.Plural(int64(a.Replay), "message")))
		}
	}
	if !known {
		lines = append(lines, "No recently closed connection belongs to this user.")
	}
	return append(lines, "  list open connections     pushctl top", "  list closed connections   pushctl closed")
}
