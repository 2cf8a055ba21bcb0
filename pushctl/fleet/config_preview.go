package fleet

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/configitem"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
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
	warnOfEarlierKeepers(ctx, f, preview.Changes)
	if ask.DryRun {
		return preview, nil
	}
	return send(ask)
}

// warnOfEarlierKeepers says that keepers of release 0.4.0 have not checked the effect of a change. They can only
// compare the names of certificates.
func warnOfEarlierKeepers(ctx context.Context, f *app.Fleet, changes []keeperapi.Delta) {
	unchecked := func(d keeperapi.Delta) bool { return configitem.IsKnob(d.Knob) && d.Item == nil }
	if !slices.ContainsFunc(changes, unchecked) {
		return
	}
	fmt.Fprintln(f.Err, "warning: the keepers run an earlier release, which cannot check what this change removes or which clients it cuts off: see pushctl config diff, or upgrade the keepers")
	for _, d := range changes {
		if !isCertificates(d.Knob) {
			continue
		}
		names, err := droppedNames(ctx, f, d)
		if err != nil {
			fmt.Fprintln(f.Err, "warning: cannot compare the names with those of the current certificates:", table.Safe(err.Error()))
		}
		if len(names) > 0 {
			fmt.Fprintln(f.Err, table.Safe(fmt.Sprintf("warning: the new certificates for %s no longer cover %s; if clients still connect there, run pushctl config rollback certificates", d.Scope, strings.Join(names, ", "))))
		}
	}
}

// droppedNames returns the names that only the replaced certificates cover. A scope without a version has the fleet's.
func droppedNames(ctx context.Context, f *app.Fleet, d keeperapi.Delta) ([]string, error) {
	items, err := f.Config(ctx, f.Read)
	if err != nil {
		return nil, err
	}
	for _, item := range items {
		if fleet := table.At(&item, keeperapi.Fleet); item.Name == d.Knob && fleet != nil {
			d.Old = cmp.Or(d.Old, fleet.Value.Value)
		}
	}
	if !keeperapi.IsDocument(d.Knob, d.Old) || !keeperapi.IsDocument(d.Knob, d.New) {
		return nil, nil
	}
	info, err := f.Document(ctx, d.New, d.Old, f.Read)
	if err != nil {
		return nil, err
	}
	return info.DroppedNames, nil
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

func commitTxn(ctx context.Context, f *app.Fleet, t keeperapi.Txn, ask keeperapi.Ask) (*keeperapi.Answer, error) {
	return changeKnobs(ctx, f, knobsOf(t.Changes), ask, func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
		return f.Txn(ctx, keeperapi.TxnRequest{Txn: t, Ask: ask})
	})
}

func commitRollback(ctx context.Context, f *app.Fleet, r keeperapi.Rollback, ask keeperapi.Ask) (*keeperapi.Answer, error) {
	return changeKnobs(ctx, f, r.Knobs, ask, func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
		return f.Client.Rollback(ctx, keeperapi.RollbackRequest{Rollback: r, Ask: ask})
	})
}
