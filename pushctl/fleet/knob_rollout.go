package fleet

import (
	"context"
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func knobRolloutCommand(e *app.Env) *cli.Command {
	list := e.OnFleet(0, 0, keeperapi.RoleRead, rolloutList)
	return &cli.Command{
		Name: "rollout", Usage: "watch and control staged rollouts",
		UsageText: "pushctl knob rollout [list|status|watch|advance|abort] [ID]",
		Description: `A rollout applies a change to the nodes in steps. You start one with "pushctl knob set --plan". You can omit ID if only one rollout is running.

  pushctl knob rollout
  pushctl knob rollout watch ro419
  pushctl knob rollout abort ro419 --why 'wrong value'`,
		Subcommands: []*cli.Command{
			{Name: "list", Usage: "list rollouts, newest first", UsageText: "pushctl knob rollout list",
				Description: "  pushctl knob rollout list -o wide", Action: list},
			{Name: "status", Usage: "show one rollout and its nodes", UsageText: "pushctl knob rollout status [ID]",
				Description: "  pushctl knob rollout status ro419", BashComplete: app.FirstWord(rolloutsInReach), Action: onRollout(e, keeperapi.RoleRead, rolloutStatus)},
			app.StopWaitingAfter(&cli.Command{Name: "watch", Usage: "show a rollout's progress until it ends", UsageText: "pushctl knob rollout watch [ID]",
				Description:  "The exit status is 1 if the rollout does not complete, and 3 if it still runs at the end of --for.\n\n  pushctl knob rollout watch ro419",
				BashComplete: app.FirstWord(rolloutsInReach), Action: onRollout(e, keeperapi.RoleRead, func(f *app.Fleet, c *cli.Context, id string) error { return follow(f, c.Context, id, true, nil) })}),
			{Name: "advance", Usage: "start the next step of a rollout now", UsageText: "pushctl knob rollout advance [ID] [--force] [--why TEXT]",
				Description: "  pushctl knob rollout advance ro419 --force --why 'seen enough'",
				Flags: []cli.Flag{&cli.BoolFlag{Name: "force", Usage: "skip the rest of the current step's waiting time (--soak)"},
					&cli.StringFlag{Name: "why", Usage: "record `TEXT` as the reason in the audit log"}},
				BashComplete: app.FirstWord(rolloutsInReach), Action: onRollout(e, keeperapi.RoleOperate, moveBy((*keeperapi.Client).AdvanceRollout, "advanced to the next step"))},
			{Name: "abort", Usage: "abort a rollout and revert its values", UsageText: "pushctl knob rollout abort [ID] [--why TEXT]",
				Description:  "  pushctl knob rollout abort ro419 --why 'wrong value'",
				Flags:        []cli.Flag{&cli.StringFlag{Name: "why", Usage: "record `TEXT` as the reason in the history"}},
				BashComplete: app.FirstWord(rolloutsInReach), Action: onRollout(e, keeperapi.RoleOperate, moveBy((*keeperapi.Client).AbortRollout, "aborted"))},
		},
		Action: app.OrUnknown("knob", list),
	}
}

// onRollout is the action of a command about one rollout; without an ID it is
// the one that is running.
func onRollout(e *app.Env, need keeperapi.Role, f func(*app.Fleet, *cli.Context, string) error) cli.ActionFunc {
	return e.OnFleet(0, 1, need, func(fl *app.Fleet, c *cli.Context) error {
		id := c.Args().First()
		if id == "" {
			var err error
			if id, err = onlyRollout(fl, c.Context); err != nil {
				return err
			}
		}
		return f(fl, c, id)
	})
}

func onlyRollout(f *app.Fleet, ctx context.Context) (string, error) {
	rs, err := f.Rollouts(ctx, f.Read)
	if err != nil {
		return "", err
	}
	var ids []string
	for _, r := range rs {
		if r.Phase == keeperapi.PhaseRunning {
			ids = append(ids, r.ID)
		}
	}
	switch len(ids) {
	case 1:
		return ids[0], nil
	case 0:
		return "", app.Usagef("no rollout is running: give the ID of a finished rollout from pushctl knob rollout list")
	}
	return "", app.Usagef("%d rollouts are running: give one of %s", len(ids), app.List(ids, "or"))
}

func rolloutList(f *app.Fleet, c *cli.Context) error {
	rs, err := f.Rollouts(c.Context, f.Read)
	if err != nil {
		return err
	}
	return f.Print(app.Rows(rs, func() []string { return table.Rollouts(rs, f.Now(), f.Wide(), f.Style) }))
}

func rolloutStatus(f *app.Fleet, c *cli.Context, id string) error {
	i, err := f.Client.Rollout(c.Context, id, f.Read)
	if err != nil {
		return err
	}
	w := &follower{Fleet: f}
	w.note(i)
	return f.Print(app.One(i, func() []string {
		lines := append(table.RolloutHead(&i.Rollout, f.Now(), f.Style), w.lines(i)...)
		if nodes := table.RolloutNodes(i, f.Wide(), f.Style); nodes != nil {
			lines = append(append(lines, ""), nodes...)
		}
		return lines
	}))
}

type mover func(*keeperapi.Client, context.Context, string, keeperapi.RolloutMoveRequest) (*keeperapi.Answer, error)

// moveBy advances or ends a rollout.
func moveBy(move mover, done string) func(*app.Fleet, *cli.Context, string) error {
	return func(f *app.Fleet, c *cli.Context, id string) error {
		r := keeperapi.RolloutMoveRequest{Force: c.Bool("force"), Ask: keeperapi.Ask{Why: c.String("why"), WaitMS: waitDefault.Milliseconds()}}
		a, err := move(f.Client, c.Context, id, r)
		if err != nil {
			return err
		}
		if err := f.Print(app.One(a, func() []string {
			return append([]string{fmt.Sprintf("%s  %s  %s", table.Rev(a.Revision), table.Safe(id), done)}, table.Followed(a, f.Style)...)
		})); err != nil {
			return err
		}
		return lagging(a)
	}
}
