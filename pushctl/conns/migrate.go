package conns

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// migrated is the document of inbox migrate.
type migrated struct {
	Nodes   []string `json:"nodes"`   // that keep stored messages
	Waiting int64    `json:"waiting"` // messages there that users have not acknowledged
}

func migrate(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "migrate", Usage: "migrate the store from one replica to three",
		UsageText: "pushctl inbox migrate [--wait TIME]",
		Description: `This command tells you which node to restart next with "--inbox 3". It exits when all three replicas hold all messages. Clients can still resume from their saved positions. The nodes copy the data automatically. No new message can be stored until the copy is complete. The command itself changes nothing, so you can interrupt it.

  pushctl inbox migrate
  pushctl inbox migrate --wait 0s`,
		Flags: []cli.Flag{&cli.DurationFlag{Name: "wait", Usage: "give up after `TIME` and print the next step (default: 1h)", Value: time.Hour}},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			progress, end, alone := app.Progress{Options: o}, time.Now().Add(c.Duration("wait")), ""
			for first := true; ; first = false {
				var m migrated
				next, err := app.First(c.Context, nodes, func(ctx context.Context, node *pushdapi.Client) (string, error) { return m.look(ctx, node, &alone) })
				switch {
				case err != nil && (first || time.Now().After(end)):
					return err
				case err != nil:
					next = "no node responds"
				case next == "":
					return o.Print(app.One(m, m.lines))
				case time.Now().After(end):
					return fmt.Errorf("the migration is not finished: %s", next)
				}
				progress.Tell(next)
				select {
				case <-c.Done():
					return c.Err()
				case <-time.After(time.Second / 2):
				}
			}
		}),
	}
}

// look returns the next step; "" if there is none. alone remembers who had the only copy.
func (m *migrated) look(ctx context.Context, node *pushdapi.Client, alone *string) (next string, err error) {
	s, err := node.Stats(ctx)
	if err != nil {
		return "", err
	}
	in, brings := cmp.Or(s.Inbox, &pushdapi.Inbox{}), false
	m.Nodes = nil
	for _, at := range in.Stores {
		if brings = brings || at.Brings; at.Copies == 1 || at.Brings {
			*alone = at.Node
		}
		if at.Copies > 1 {
			m.Nodes = append(m.Nodes, at.Node)
		}
	}
	slices.Sort(m.Nodes)
	switch {
	case *alone != "" && !slices.Contains(m.Nodes, *alone):
		return "restart " + table.Safe(*alone) + ", which has the messages, with --inbox 3 and the same --state-dir", nil
	case len(m.Nodes) == 0:
		return "no node stores messages: start three nodes with --inbox 3", nil
	case len(m.Nodes) < 3 && (brings || !in.Ready): // with a NATS elsewhere one is enough
		return "restart " + units.Plural(int64(3-len(m.Nodes)), "more node") + " with --inbox 3 and the same --keeper", nil
	case brings:
		return table.Safe(*alone) + " is copying the messages; if this takes long, check its log and that port 7406 is open", nil
	}
	if next := m.awaitedCopy(in.State); next != "" {
		return next, nil
	}
	if all, err := node.Inbox(ctx, 1); err == nil {
		m.Waiting = all.Waiting
		return "", nil
	}
	return "waiting for the three replicas to respond", nil
}

// awaitedCopy describes a replica that is not in sync, or else narrows Nodes to the replicas.
func (m *migrated) awaitedCopy(state *pushdapi.StoreState) string {
	if state == nil || !slices.Contains(m.Nodes, state.Leader) { // an external NATS
		return ""
	}
	m.Nodes = nil
	for _, r := range state.Replicas {
		if m.Nodes = append(m.Nodes, r.Node); !r.InSync {
			return table.Safe(r.Node) + " is not in sync yet; pushctl store shows the replicas"
		}
	}
	if len(m.Nodes) < 3 {
		return "the store has fewer than three replicas; pushctl store shows them"
	}
	return ""
}

func (m *migrated) lines() []string {
	return []string{fmt.Sprintf("%s each have a replica, with %s waiting", table.Safe(strings.Join(m.Nodes, ", ")), units.Plural(m.Waiting, "message"))}
}
