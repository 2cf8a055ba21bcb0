package fleet

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/fleetfile"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// change is what apply, knob import, knob edit, knob set and config set record: one revision, at once or in steps.
type change struct {
	keeperapi.Txn
	steps string // of a rollout
	ask   keeperapi.Ask
	file  *fleetfile.Plan // nil unless the change comes from a file
}

// newChange reads the flags of a command whose guard ends with its rollout.
func newChange(f *app.Fleet, c *cli.Context) (ch change, err error) {
	breakGlass(f, c)
	ch.steps, ch.NowAll = c.String("plan"), c.Bool("now")
	if strings.TrimSpace(c.String("guard")) != "" {
		ch.steps = cmp.Or(ch.steps, keeperapi.StepAll)
	}
	ch.ask, err = askOf(c)
	return ch, cmp.Or(err, checkSet(c, ch.steps))
}

// submit shows, records and follows the change.
func (ch *change) submit(f *app.Fleet, c *cli.Context) error {
	send, ask := sendTxn(c, f, ch.Txn), ch.ask
	start := rolloutOf(c, ch.steps, ch.Changes, ch.IfRev)
	if ch.steps != "" {
		start.ForMS, start.Tokens = ch.ForMS, ch.Tokens
		ask.WaitMS = 0 // the screen shows how the nodes follow
		send = func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
			return f.StartRollout(c.Context, keeperapi.RolloutRequest{RolloutStart: start, Ask: ask})
		}
	}
	behind := lagging
	if ch.file != nil {
		send, behind = concealing(ch.file, send), laggingFile
	}
	a, err := changeKnobs(c.Context, f, knobsOf(ch.Changes), ch.file != nil, ask, send)
	if err != nil {
		return err
	}
	terms := table.Terms(time.Duration(ch.ForMS)*time.Millisecond, ch.Guard, f.Now())
	if ch.steps != "" {
		terms = table.RolloutTerms(a.Rollout, &start, f.Now())
	}
	view, follows := answerView(f, a, terms), ch.steps != "" && !ask.DryRun && !c.Bool("no-wait")
	if ch.file != nil {
		view = appliedView(f, a, terms, ch.file)
	}
	if !follows || f.ForPeople() || ch.file != nil && len(ch.file.Secrets) > 0 { // otherwise, programs get only the rollout's end
		err = f.Print(view)
	}
	if follows && err == nil {
		restart := func() (string, error) {
			start.IfRev = nil // the first attempt has changed the revision
			a, err := send(ask)
			if err != nil {
				return "", err
			}
			if ch.file != nil {
				fmt.Fprintln(f.Err, table.UndoLine(a))
			}
			return a.Rollout, nil
		}
		if c.IsSet("if-rev") {
			restart = nil
		}
		err = follow(f, c.Context, a.Rollout, false, restart)
	}
	if err = cmp.Or(err, behind(a)); err != nil {
		return err
	}
	if err := awaitStoreLimits(f, c, knobsOf(ch.Changes), ask); err != nil {
		return err
	}
	return awaitSettingsOf(f, c, knobsOf(ch.Changes), ask)
}

// sendChange sends one change to the keepers.
type sendChange func(keeperapi.Ask) (*keeperapi.Answer, error)

func sendTxn(c *cli.Context, f *app.Fleet, t keeperapi.Txn) sendChange {
	return func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
		return f.Txn(c.Context, keeperapi.TxnRequest{Txn: t, Ask: ask, Intended: c.Bool("intended")})
	}
}

// concealing keeps the values of a file's references out of the responses.
func concealing(p *fleetfile.Plan, send sendChange) sendChange {
	return func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
		a, err := send(ask)
		if err == nil {
			p.Conceal(a)
		}
		return a, err
	}
}

// previewed has a change checked, shows what it does to configuration items and to clients, and then records it.
// whole shows all its changes.
func previewed(f *app.Fleet, whole bool, ask keeperapi.Ask, send sendChange) (*keeperapi.Answer, error) {
	preview, err := send(keeperapi.Ask{Why: ask.Why, DryRun: true})
	if err != nil || preview.Error != nil {
		return preview, err
	}
	lines := table.ItemChanges(preview.Changes, f.Wide())
	if whole {
		lines = table.Plan(preview, f.Wide(), f.Style)
	}
	if f.ForPeople() && len(lines) > 0 {
		fmt.Fprintln(f.Out, strings.Join(lines, "\n"))
	}
	f.PrintWarnings(preview.Warnings)
	if ask.DryRun {
		return preview, nil
	}
	return send(ask)
}

// changeKnobs sends a change of the named knobs, with a preview if one of them is a configuration item, or for whole.
func changeKnobs(ctx context.Context, f *app.Fleet, knobs []string, whole bool, ask keeperapi.Ask, send sendChange) (*keeperapi.Answer, error) {
	patient := func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
		return app.AskWithNode(ctx, f, func() (*keeperapi.Answer, error) { return send(ask) })
	}
	if whole || slices.ContainsFunc(knobs, configitem.IsKnob) {
		return previewed(f, whole, ask, patient)
	}
	return patient(ask)
}

func knobsOf(changes []keeperapi.Assign) (knobs []string) {
	for _, a := range changes {
		knobs = append(knobs, a.Knob)
	}
	return knobs
}

func commitRollback(ctx context.Context, f *app.Fleet, r keeperapi.Rollback, ask keeperapi.Ask) (*keeperapi.Answer, error) {
	return changeKnobs(ctx, f, r.Knobs, false, ask, func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
		return f.Client.Rollback(ctx, keeperapi.RollbackRequest{Rollback: r, Ask: ask})
	})
}
