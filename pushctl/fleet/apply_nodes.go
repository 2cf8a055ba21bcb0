package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

const settingsKnob = keeperapi.ConfigPrefix + configitem.Settings

// deviations say how nodes differ from what the keepers have recorded. Each maps a cause to its nodes.
type deviations struct {
	lacking map[string][]string // the nodes have not applied it
	own     map[string][]string // they have, but use a value of their own
	unseen  map[string][]string // nothing is known to differ, but the nodes are not connected
	passing bool                // a running node may be about to catch up
}

const (
	causeOffline = "nothing was checked, because the node has no session with the keepers: see pushctl status"
	causeStopped = "nothing was checked, because the node is stopped; it gets the keepers' values when it starts"
)

func causeLines(causes ...map[string][]string) (lines []string) {
	for _, byCause := range causes {
		for _, cause := range slices.Sorted(maps.Keys(byCause)) {
			lines = append(lines, table.Safe("on "+app.SomeNames(byCause[cause])+", "+cause))
		}
	}
	return lines
}

// deviationsOf compares the nodes with the histories of the knobs that a file governs. histories needs only the item
// "settings", and the knobs that have changed after the revision of some node.
func deviationsOf(nodes []keeperapi.NodeInfo, histories map[string]*keeperapi.History, governs func(knob string) bool) deviations {
	d := deviations{lacking: map[string][]string{}, own: map[string][]string{}, unseen: map[string][]string{}}
	lacks := func(n *keeperapi.NodeInfo, cause string) { d.lacking[cause] = append(d.lacking[cause], n.ID) }
	left, failed := switching{}, []string{}
	if h := histories[settingsKnob]; h != nil {
		left = switchingAfter(h, nodes)
		failed = left.update(nodes)
	}
	for i := range nodes {
		n := &nodes[i]
		switch missed := missedRevision(n, histories); {
		case missed > 0 && !n.Connected:
			lacks(n, table.Rev(missed)+" is not applied, because the node is offline: start it, or remove it with pushctl nodes forget")
			d.passing = d.passing || n.DeadForMS == 0
		case missed > 0 && n.Knobs.Nacked > n.Knobs.Applied:
			lacks(n, table.Rev(n.Knobs.Nacked)+" was refused: "+n.Knobs.Reason)
		case missed > 0:
			lacks(n, table.Rev(missed)+" is not applied yet")
			d.passing = true
		case slices.Contains(failed, n.ID):
			lacks(n, "the switch to the start settings has failed: see pushctl status")
		case left[n.ID] > 0:
			lacks(n, "the start settings are not in force yet")
			d.passing = true
		case !n.Connected:
			d.unseen[causeOffline] = append(d.unseen[causeOffline], n.ID)
		}
		for _, drift := range n.Drift {
			if !governs(drift.Knob) {
				continue
			}
			cause := fmt.Sprintf("%s is %s instead of %s: %s", drift.Knob, drift.Have, drift.Want, table.DriftText(drift.Reason))
			if drift.Reason == keeperapi.DriftLocal {
				cause += "; replace it with pushctl knob set"
			}
			if drift.Reason == keeperapi.DriftLocal || drift.Reason == keeperapi.DriftRestart {
				d.own[cause] = append(d.own[cause], n.ID)
			} else {
				lacks(n, cause)
			}
		}
		if count := n.Load[pushdapi.LoadSettingsOverridden]; count > 0 && governs(settingsKnob) {
			cause := fmt.Sprintf("flags or variables override %.0f of the fleet's start settings: see pushctl knob explain", count)
			d.own[cause] = append(d.own[cause], n.ID)
		}
	}
	return d
}

// missedRevision returns the last revision that concerns a node and that it has not applied, or 0. The keepers advance
// a connected node past the revisions that do not concern it.
func missedRevision(n *keeperapi.NodeInfo, histories map[string]*keeperapi.History) (missed uint64) {
	for _, h := range histories {
		missed = max(missed, h.Floor)
		for _, c := range h.Changes {
			if n.Connected || c.Scope.Covers(n.ID, n.Labels) {
				missed = max(missed, c.Revision)
			}
		}
	}
	if missed <= n.Knobs.Applied {
		return 0
	}
	return missed
}

func readDeviations(ctx context.Context, f *app.Fleet, governs func(knob string) bool) (d deviations, err error) {
	knobs, knobsErr := f.Knobs(ctx, f.Read)
	items, itemsErr := f.Client.Config(ctx, f.Read)
	nodes, nodesErr := f.Nodes(ctx, f.Read)
	stopped, stoppedErr := f.Client.Stopped(ctx, f.Read)
	if err := cmp.Or(knobsErr, itemsErr, nodesErr, stoppedErr); err != nil {
		return d, err
	}
	histories := map[string]*keeperapi.History{}
	for _, k := range slices.Concat(knobs, items) {
		behind := func(n keeperapi.NodeInfo) bool { return n.Knobs.Applied < k.Last }
		if k.Last > 0 && governs(k.Name) && (k.Name == settingsKnob || slices.ContainsFunc(nodes, behind)) {
			if histories[k.Name], err = f.History(ctx, k.Name, f.Read); err != nil {
				return d, err
			}
		}
	}
	d = deviationsOf(nodes, histories, governs)
	for _, n := range stopped {
		d.unseen[causeStopped] = append(d.unseen[causeStopped], n.ID)
	}
	return d, nil
}

// checkNodes fails if nodes have not applied what a file governs, after it has waited for them as a change does. A
// value of a node's own fails only --check.
func checkNodes(f *app.Fleet, c *cli.Context, governs func(knob string) bool) error {
	deadline := time.Now().Add(c.Duration("wait"))
	d, err := readDeviations(c.Context, f, governs)
	for (err != nil || d.passing) && time.Now().Before(deadline) { // an embedded keeper restarts with its node
		select {
		case <-c.Context.Done():
			return c.Context.Err()
		case <-time.After(250 * time.Millisecond):
		}
		d, err = readDeviations(c.Context, f, governs)
	}
	switch check := c.Bool("check"); {
	case err != nil && check:
		return err
	case err != nil:
		return app.Partial(fmt.Errorf("the keepers have the file's values, but the nodes cannot be checked: %w; see pushctl status", err))
	case check && len(d.lacking)+len(d.own) > 0:
		return errors.New("nodes differ from the file:\n  " + strings.Join(causeLines(d.lacking, d.own, d.unseen), "\n  "))
	case check && len(d.unseen[causeOffline]) > 0:
		return errors.New("nodes may differ from the file:\n  " + strings.Join(causeLines(d.unseen), "\n  "))
	}
	for _, line := range causeLines(d.own, d.unseen) {
		fmt.Fprintln(f.Err, "warning: "+line)
	}
	if len(d.lacking) > 0 {
		return app.Partial(errors.New("the keepers have the file's values, but some nodes do not:\n  " + strings.Join(causeLines(d.lacking), "\n  ")))
	}
	return nil
}
