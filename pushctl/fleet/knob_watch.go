package fleet

import (
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func knobWatchCommand(e *app.Env) *cli.Command {
	return app.StopAfter(&cli.Command{
		Name: "watch", Usage: "show changes to runtime settings as they happen",
		UsageText: "pushctl knob watch [NAME]… [--nodes] [--from REV] [--for TIME]",
		Description: `This command prints a line whenever a value changes, a setting is frozen, a rollout progresses, or a node rejects a change. With --nodes, it also shows nodes that join or leave.

  pushctl knob watch
  pushctl knob watch queue.messages_max -o ndjson
  pushctl knob watch --from 400       start with the stored events after r400`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "nodes", Usage: "also show nodes that join, leave or change health"},
			&cli.Uint64Flag{Name: "from", Usage: "begin after revision `REV`"},
		},
		BashComplete: app.Completes(typedKnobs(0, 1000)),
		Action:       e.OnFleet(0, -1, keeperapi.RoleRead, knobWatch),
	})
}

func knobWatch(f *app.Fleet, c *cli.Context) error {
	w := &eventWatch{Fleet: f, names: c.Args().Slice(), nodes: c.Bool("nodes"), show: f.Printer()}
	return f.Watch(c.Context, c.Uint64("from"), w.frame)
}

// eventWatch prints the events that are asked for.
type eventWatch struct {
	*app.Fleet
	names []string // empty: all knobs
	nodes bool
	show  func(*app.View) error
	begun bool
}

func (w *eventWatch) frame(fr *keeperapi.WatchFrame) error {
	if err := w.begin(fr); err != nil {
		return err
	}
	for i := range fr.Events {
		ev := &fr.Events[i]
		if !w.wants(ev) {
			continue
		}
		if err := w.event(ev); err != nil {
			return err
		}
	}
	return nil
}

// begin says where the stream starts, and where it had to start again.
func (w *eventWatch) begin(fr *keeperapi.WatchFrame) error {
	if !w.ForPeople() {
		return nil
	}
	if !w.begun {
		w.begun = true
		fmt.Fprintf(w.Err, "watching from %s; press Ctrl-C to stop\n", table.Rev(fr.Position))
		_, err := fmt.Fprintln(w.Out, table.EventHead(w.Style))
		return err
	}
	if fr.Snapshot {
		_, err := fmt.Fprintf(w.Out, "%s  %s  the stream restarted: earlier events were missed\n",
			fr.NowMS.Go().Local().Format(time.TimeOnly+".000"), table.Rev(fr.Position))
		return err
	}
	return nil
}

func (w *eventWatch) wants(ev *keeperapi.Event) bool {
	switch ev.Kind {
	case keeperapi.KindNodeNacked:
		return true
	case keeperapi.KindNodeJoined, keeperapi.KindNodeLeft, keeperapi.KindNodeDead, keeperapi.KindNodeAlive, keeperapi.KindNodeHealth:
		return w.nodes
	}
	return len(w.names) == 0 || slices.Contains(w.names, ev.Knob) || ev.Knob == keeperapi.AllKnobs
}

func (w *eventWatch) event(ev *keeperapi.Event) error {
	if !w.ForPeople() {
		return w.show(app.One(ev, nil))
	}
	_, err := fmt.Fprintln(w.Out, table.Event(ev, w.Wide(), w.Style))
	return err
}
