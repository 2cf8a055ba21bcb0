package fleet

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// historyKnobs bounds of how many knobs, those changed last, the history of
// the whole fleet is put together.
const historyKnobs = 20

func knobHistoryCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "history", Usage: "list changes to settings, with author, time and reason",
		UsageText: "pushctl knob history [NAME] [-n N]",
		Description: `The newest change is listed first. If you omit NAME, the list covers the 20 most recently changed settings.

  pushctl knob history queue.messages_max
  pushctl knob history -n 10`,
		Flags:        []cli.Flag{&cli.IntFlag{Name: "n", Usage: "show at most `N` changes", Value: 50}},
		BashComplete: app.Completes(typedKnobs(0, 0)),
		Action:       e.OnFleet(0, 1, keeperapi.RoleRead, knobHistory),
	}
}

func knobHistory(f *app.Fleet, c *cli.Context) error {
	if c.Int("n") < 1 {
		return app.Usagef("-n %d: expected at least 1", c.Int("n"))
	}
	var rows []table.HistoryRow
	var floor uint64
	if name := c.Args().First(); name != "" {
		h, err := f.History(c.Context, name, f.Read)
		if err != nil {
			return err
		}
		floor, rows = h.Floor, historyRows(h)
	} else {
		ks, err := f.Knobs(c.Context, f.Read)
		if err != nil {
			return err
		}
		if rows, err = histories(f, c.Context, ks); err != nil {
			return err
		}
	}
	return printHistory(f, c, rows, floor)
}

func printHistory(f *app.Fleet, c *cli.Context, rows []table.HistoryRow, floor uint64) error {
	slices.SortStableFunc(rows, func(a, b table.HistoryRow) int { return cmp.Compare(b.Revision, a.Revision) })
	if len(rows) > c.Int("n") {
		rows, floor = rows[:c.Int("n")], 0
	}
	v := app.Rows(rows, nil)
	v.Lines = func() []string {
		return table.History(rows, floor, c.Args().First() == "", f.Now(), f.Wide(), f.Style)
	}
	return f.Print(v)
}

func historyRows(h *keeperapi.History) []table.HistoryRow {
	rows := make([]table.HistoryRow, 0, len(h.Changes))
	for _, ch := range h.Changes {
		rows = append(rows, table.HistoryRow{Knob: h.Knob, Change: ch})
	}
	return rows
}

// histories joins those of the knobs that changed last.
func histories(f *app.Fleet, ctx context.Context, ks []keeperapi.KnobInfo) ([]table.HistoryRow, error) {
	ks = slices.DeleteFunc(ks, func(k keeperapi.KnobInfo) bool { return k.Last == 0 })
	slices.SortStableFunc(ks, func(a, b keeperapi.KnobInfo) int { return cmp.Compare(b.Last, a.Last) })
	var rows []table.HistoryRow
	for _, k := range ks[:min(historyKnobs, len(ks))] {
		h, err := f.History(ctx, k.Name, f.Read)
		if err != nil {
			return nil, err
		}
		rows = append(rows, historyRows(h)...)
	}
	return rows, nil
}

func knobRollbackCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "rollback", Usage: "restore the settings of an earlier revision",
		UsageText: "pushctl knob rollback REV [NAME]… [--why TEXT]",
		Description: `The rollback is applied as one atomic change and creates a new revision. If you name no settings, it covers every runtime setting that has changed since revision REV. It does not cover the items that are managed with "pushctl config". Temporary values that have expired are not restored.

  pushctl knob rollback 418
  pushctl knob rollback r418 queue.messages_max --dry-run`,
		Flags:        append(emergencyFlags(), changeFlags()...),
		BashComplete: app.Completes(typedKnobs(1, 1000)),
		Action:       e.OnFleet(1, -1, keeperapi.RoleOperate, knobRollback),
	}
}

func knobRollback(f *app.Fleet, c *cli.Context) error {
	to, err := parseRev(c.Args().First())
	if err != nil {
		return app.Usagef("knob rollback: %q is not a revision: see pushctl knob history", c.Args().First())
	}
	if c.Bool("now") != c.Bool("all") {
		return app.Usagef("knob rollback: --now and --all must be used together, to prevent accidental overrides")
	}
	breakGlass(f, c)
	ask, err := askOf(c)
	if err != nil {
		return err
	}
	r := keeperapi.Rollback{To: to, Knobs: c.Args().Tail(), IfRev: ifRev(c), NowAll: c.Bool("now")}
	a, err := commitRollback(c.Context, f, r, ask)
	return answer(f, a, err, "")
}

// parseRev reads 418 and r418.
func parseRev(s string) (uint64, error) { return strconv.ParseUint(strings.TrimPrefix(s, "r"), 10, 64) }
