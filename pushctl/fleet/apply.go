package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/fleetfile"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Apply makes the fleet match its file.
func Apply(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "apply", Category: "change", Usage: "make the fleet match its configuration file",
		UsageText: "pushctl apply FILE… [--check] [--prune] [--plan STEPS] [--why TEXT] …\npushctl apply --undo REV",
		Description: `"pushctl config export" writes such a file. Later files override earlier ones, and "-" is the standard input. The command shows its plan, and then records all changes as one revision, or none. What the files omit is reported, and stays unless you add --prune. The secret of a new API token is printed once. Knobs need the role operate, and everything else needs admin.

A running rollout of what the files decide refuses them. With --plan or --guard, the change is a rollout like that of "pushctl knob set", and is undone whole if it hurts users. Exit status 3 means that the change is committed, but some nodes have not applied it, also if they are offline or the command is repeated.

  pushctl apply fleet.toml --check
  pushctl apply fleet.toml staging.toml --prune --why 'commit 4f2c1'
  pushctl apply fleet.toml --plan 1,25%,all --soak 1m
  pushctl apply --undo r419`,
		Flags: append(applyFlags(), &cli.StringFlag{Name: "undo", Usage: "revert all changes of the revision `REV`, or abort its rollout"}),
		Action: func(c *cli.Context) error {
			if c.IsSet("undo") {
				return e.OnFleet(0, 0, keeperapi.RoleAdmin, undo)(c)
			}
			return e.OnFleet(1, -1, keeperapi.RoleAdmin, applyFiles(fleetfile.Read))(c)
		},
	}
}

func knobImportCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "import", Usage: "apply the runtime settings in a TOML file",
		UsageText: "pushctl knob import FILE… [--prune] [--dry-run] [--why TEXT] …",
		Description: `This command is "pushctl apply" for a file that has only knobs, so --prune removes nothing else. With --prune, an empty file is refused. To unset every value, use a file that contains only the line "[fleet]".

  pushctl knob import knobs.toml --dry-run
  pushctl knob import knobs.toml --prune --why 'as in git, 4f2c1'
  git show HEAD:knobs.toml | pushctl knob import -`,
		Flags:  applyFlags(),
		Action: e.OnFleet(1, -1, keeperapi.RoleOperate, applyFiles(fleetfile.ReadKnobs)),
	}
}

func applyFlags() []cli.Flag {
	return slices.Concat([]cli.Flag{
		&cli.BoolFlag{Name: "check", Usage: "like --dry-run, but exit with status 1 if the keepers or the nodes differ"},
		&cli.BoolFlag{Name: "prune", Usage: "remove what the files omit"},
	}, rolloutFlags(), emergencyFlags(), changeFlags())
}

type readState func(context.Context, *keeperapi.Client, keeperapi.Read) (*fleetfile.State, error)

func applyFiles(read readState) func(*app.Fleet, *cli.Context) error {
	return func(f *app.Fleet, c *cli.Context) error {
		ch, err := newChange(f, c)
		if err != nil {
			return err
		}
		want, err := fleetfile.Load(c.Args().Slice(), f.In)
		mistakes, _ := errors.AsType[fleetfile.Mistakes](err)
		if err != nil && (mistakes == nil || len(want) == 0) {
			return err
		}
		plan := func() (*fleetfile.Plan, error) {
			state, err := read(c.Context, f.Client, f.Read)
			if err != nil {
				return nil, err
			}
			return fleetfile.Compare(state, want, fleetfile.Options{Prune: c.Bool("prune"), Now: f.Now(), Getenv: f.Getenv})
		}
		ch.file, err = app.AskWithNode(c.Context, f, plan)
		if mistakes != nil {
			more, _ := errors.AsType[fleetfile.Mistakes](err)
			return append(mistakes, more...)
		}
		if err == nil && len(ch.file.Rollouts()) > 0 {
			if err = ch.abortRollouts(f, c); err == nil {
				ch.file, err = plan()
			}
		}
		if err != nil {
			return err
		}
		if err := ch.apply(f, c); err != nil {
			return err
		}
		waits := ch.ask.WaitMS > 0 && c.Command.Name == "apply" // for knob import, as for knob set, an offline node is no failure
		if !waits && !c.Bool("check") {
			return nil
		}
		return checkNodes(f, c, ch.file.Governs)
	}
}

// abortRollouts ends the rollouts that are in the file's way. It refuses the file instead, except in an emergency.
func (ch *change) abortRollouts(f *app.Fleet, c *cli.Context) error {
	for _, id := range ch.file.Rollouts() {
		if !ch.NowAll || ch.ask.DryRun {
			return &keeperapi.Error{Code: keeperapi.CodeRollout,
				Message: fmt.Sprintf("nothing was changed, because the rollout %s is still changing what the file decides: wait for it, or run pushctl knob rollout abort %[1]s", id)}
		}
		if _, err := f.AbortRollout(c.Context, id, keeperapi.RolloutMoveRequest{Ask: keeperapi.Ask{Why: ch.ask.Why}}); err != nil {
			return err
		}
		fmt.Fprintln(f.Err, table.Safe("aborted the rollout "+id))
	}
	return nil
}

// apply submits the changes that ch.file has planned.
func (ch *change) apply(f *app.Fleet, c *cli.Context) error {
	txn, err := ch.file.Txn(c.Context, f.Client)
	if err != nil {
		return err
	}
	ch.Changes, ch.Tokens, ch.IfRev = txn.Changes, txn.Tokens, cmp.Or(ifRev(c), txn.IfRev)
	if err := ch.fitRollout(f, c); err != nil {
		return err
	}
	for _, name := range ch.file.Omitted {
		fmt.Fprintln(f.Err, table.Safe("not in the file, and kept without --prune: "+name))
	}
	for _, note := range ch.file.Notes {
		fmt.Fprintln(f.Err, table.Safe("note: "+note))
	}
	if len(ch.Changes)+len(ch.Tokens) == 0 {
		return f.Print(appliedView(f, &keeperapi.Answer{Result: keeperapi.Result{Revision: *txn.IfRev}}, "", ch.file))
	}
	if err := ch.submit(f, c); err != nil || !c.Bool("check") {
		return err
	}
	return errors.New("the fleet differs from the file: run the command without --check")
}

// fitRollout makes a rollout give each node what the whole file means for it, or drops the steps if that is nothing.
func (ch *change) fitRollout(f *app.Fleet, c *cli.Context) error {
	if ch.steps == "" || len(ch.Changes)+len(ch.Tokens) == 0 {
		return nil
	}
	for i := range ch.Changes {
		ch.Changes[i].Lasting = true
	}
	a, err := sendTxn(c, f, ch.Txn)(keeperapi.Ask{DryRun: true, Why: ch.ask.Why})
	if err == nil && !slices.ContainsFunc(a.Diff, func(d keeperapi.NodeDiff) bool { return d.Old != d.New && d.Deadline == 0 }) && len(a.Diff) < keeperapi.NamesMax {
		ch.steps = ""
		ch.file.Notes = append(ch.file.Notes, "no node gets a new value now, so the change needs no steps")
	}
	return err
}

// applied is the result of a file.
type applied struct {
	*keeperapi.Answer
	Omitted   []string          `json:"omitted,omitempty"`
	Notes     []string          `json:"notes,omitempty"`
	NewTokens map[string]string `json:"new_tokens,omitempty"` // secrets by name
}

func appliedView(f *app.Fleet, a *keeperapi.Answer, terms string, p *fleetfile.Plan) *app.View {
	doc := applied{Answer: a, Omitted: p.Omitted, Notes: p.Notes}
	if !a.DryRun {
		doc.NewTokens = p.Secrets
	}
	return app.One(doc, func() []string {
		lines := table.Recorded(a, terms, f.Wide(), f.Style)
		for _, name := range slices.Sorted(maps.Keys(doc.NewTokens)) {
			lines = append(lines, fmt.Sprintf("secret of the token %s, shown only once: %s", table.Safe(name), doc.NewTokens[name]))
		}
		if len(doc.NewTokens) > 0 && a.Rollout != "" {
			lines = append(lines, "new tokens work once the rollout is done")
		}
		return lines
	})
}

func undo(f *app.Fleet, c *cli.Context) error {
	revision, err := parseRev(strings.Replace(c.String("undo"), "ro", "r", 1))
	if err != nil {
		return app.Usagef("apply: --undo %.40q is not a revision: see pushctl keeper audit", c.String("undo"))
	}
	for _, flag := range []string{"check", "prune", "plan", "soak", "guard", "intended", "now", "all"} {
		if c.IsSet(flag) {
			return app.Usagef("apply: --%s cannot be combined with --undo: remove it", flag)
		}
	}
	ask, err := askOf(c)
	if err != nil {
		return err
	}
	a, err := changeKnobs(c.Context, f, nil, true, ask, func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
		return f.Undo(c.Context, keeperapi.UndoRequest{Revision: revision, IfRev: ifRev(c), Ask: ask})
	})
	if refusal, ok := errors.AsType[*keeperapi.Error](err); ok && refusal.Code == keeperapi.CodeNotFound {
		return app.Advise(errors.New("the keepers are too old for --undo"),
			"  undo the change   apply the earlier file, or run pushctl knob rollback "+strconv.FormatUint(max(revision, 1)-1, 10))
	}
	if err != nil {
		return err
	}
	if err := cmp.Or(f.Print(appliedView(f, a, "", &fleetfile.Plan{})), laggingFile(a)); err != nil {
		return err
	}
	var knobs []string
	for _, d := range a.Changes {
		knobs = append(knobs, d.Knob)
	}
	return awaitSettingsOf(f, c, knobs, ask)
}
