package fleet

import (
	"context"
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// sendChange sends one change to the keepers.
type sendChange func(keeperapi.Ask) (*keeperapi.Answer, error)

// previewed has a change checked, shows what it does to configuration items and to clients, and then records it.
func previewed(ctx context.Context, f *app.Fleet, ask keeperapi.Ask, send sendChange) (*keeperapi.Answer, error) {
	preview, err := send(keeperapi.Ask{Why: ask.Why, DryRun: true})
	if err != nil || preview.Error != nil {
		return preview, err
	}
	if f.ForPeople() {
		for _, line := range table.ItemChanges(preview.Changes, f.Wide()) {
			fmt.Fprintln(f.Out, line)
		}
	}
	f.PrintWarnings(preview.Warnings)
	if ask.DryRun {
		return preview, nil
	}
	return send(ask)
}

// changeKnobs sends a change of the named knobs, with a preview if one of them is a configuration item.
func changeKnobs(ctx context.Context, f *app.Fleet, knobs []string, ask keeperapi.Ask, send sendChange) (*keeperapi.Answer, error) {
	patient := func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
		return app.AskWithNode(ctx, f, func() (*keeperapi.Answer, error) { return send(ask) })
	}
	if slices.ContainsFunc(knobs, configitem.IsKnob) {
		return previewed(ctx, f, ask, patient)
	}
	return patient(ask)
}

func knobsOf(changes []keeperapi.Assign) (knobs []string) {
	for _, a := range changes {
		knobs = append(knobs, a.Knob)
	}
	return knobs
}

func commitTxn(c *cli.Context, f *app.Fleet, t keeperapi.Txn, ask keeperapi.Ask) (*keeperapi.Answer, error) {
	return changeKnobs(c.Context, f, knobsOf(t.Changes), ask, func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
		return f.Txn(c.Context, keeperapi.TxnRequest{Txn: t, Ask: ask, Intended: c.Bool("intended")})
	})
}

func commitRollback(ctx context.Context, f *app.Fleet, r keeperapi.Rollback, ask keeperapi.Ask) (*keeperapi.Answer, error) {
	return changeKnobs(ctx, f, r.Knobs, ask, func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
		return f.Client.Rollback(ctx, keeperapi.RollbackRequest{Rollback: r, Ask: ask})
	})
}
