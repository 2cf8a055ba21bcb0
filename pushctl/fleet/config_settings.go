package fleet

import (
	"context"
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

// settingsWait is how long a command waits by default for the nodes, which take turns, to switch to new settings.
const settingsWait = 2 * time.Minute

// awaitingSettings is awaitSettingsOf for a command whose first argument is an item.
func awaitingSettings(change func(*app.Fleet, *cli.Context) error) func(*app.Fleet, *cli.Context) error {
	return func(f *app.Fleet, c *cli.Context) error {
		if err := change(f, c); err != nil {
			return err
		}
		return awaitSettingsOf(f, c, []string{keeperapi.ConfigPrefix + c.Args().First()}, keeperapi.Ask{DryRun: c.Bool("dry-run")})
	}
}

// awaitSettingsOf makes a change of the item "settings" return only when the nodes serve with it.
func awaitSettingsOf(f *app.Fleet, c *cli.Context, knobs []string, ask keeperapi.Ask) error {
	wait := settingsWait
	if c.IsSet("wait") {
		wait = c.Duration("wait")
	}
	if !slices.Contains(knobs, settingsKnob) || ask.DryRun || c.Bool("no-wait") || wait == 0 {
		return nil
	}
	return awaitSettings(c.Context, f, time.Now().Add(wait))
}

// checkKeepsSettings refuses a document that removes a setting from one of the scopes. With merge, the file names the keys
// to change, so only a missing key counts.
func checkKeepsSettings(ctx context.Context, f *app.Fleet, d keeperapi.Document, scopes []keeperapi.Scope, merge bool) error {
	next, err := configitem.ParseValues(d.Content)
	if err != nil {
		return err
	}
	for _, scope := range scopes {
		old, _, err := f.Settings(ctx, scope)
		if err != nil {
			return err
		}
		advice := "add --merge to change only the keys that the file has, or --force to replace all settings"
		if merge {
			maps.DeleteFunc(old, func(key string, _ any) bool { return next[key] != nil })
			advice = "add them to the file, or add --force"
		}
		if removed := removedSettings(old, next); len(removed) > 0 {
			return fmt.Errorf("nothing was changed, because the file would remove these settings of %s: %s; %s", scope, table.Safe(strings.Join(removed, ", ")), advice)
		}
	}
	return nil
}

// removedSettings names the keys of old that next lacks or turns off, and the entries that its lists have lost.
func removedSettings(old, next configitem.Values) (removed []string) {
	for _, key := range slices.Sorted(maps.Keys(old)) {
		_, isList := old[key].([]any)
		switch was, is := old[key], next[key]; {
		case is == nil, is == "" && was != "", is == false && was == true:
			removed = append(removed, key)
		case isList || strings.HasPrefix(key, "listen"):
			for _, entry := range old.List(key) {
				if !slices.Contains(next.List(key), entry) {
					removed = append(removed, fmt.Sprintf("%q in %s", entry, key))
				}
			}
		}
	}
	return removed
}

// switching has the revision that each node must still put in force.
type switching map[string]uint64

// switchingAfter returns the live nodes in the scopes of the item's last change. The keepers do not send that
// revision to other nodes.
func switchingAfter(h *keeperapi.History, nodes []keeperapi.NodeInfo) switching {
	s := switching{}
	for _, c := range h.Changes {
		for _, n := range nodes {
			if c.Revision == h.Last && n.DeadForMS == 0 && c.Scope.Covers(n.ID, n.Labels) {
				s[n.ID] = c.Revision
			}
		}
	}
	return s
}

// update drops the nodes that have switched or do not use the item, and returns those that have failed.
func (s switching) update(nodes []keeperapi.NodeInfo) (failed []string) {
	for _, n := range nodes {
		revision, waiting := s[n.ID]
		switch applied, uses := n.Load[pushdapi.LoadSettingsApplied]; {
		case !waiting || len(n.Load) == 0: // a new process has not reported yet
		case !uses || applied >= float64(revision):
			delete(s, n.ID)
		case n.Load[pushdapi.LoadSettingsFailed] >= float64(revision):
			failed = append(failed, n.ID)
		}
	}
	return failed
}

func awaitSettings(ctx context.Context, f *app.Fleet, deadline time.Time) error {
	var nodes []keeperapi.NodeInfo
	history, err := f.History(ctx, settingsKnob, keeperapi.Read{})
	if err == nil {
		nodes, err = f.Nodes(ctx, keeperapi.Read{})
	}
	if err != nil {
		return app.Partial(fmt.Errorf("the settings are committed, but the nodes cannot be checked: %w; see pushctl status", err))
	}
	left, progress := switchingAfter(history, nodes), app.Progress{Options: f.Options}
	for {
		failed := left.update(nodes)
		if len(left) == 0 {
			fmt.Fprintln(f.Err, "the running nodes have switched")
			return nil
		}
		names := app.SomeNames(slices.Sorted(maps.Keys(left)))
		switch {
		case len(failed) > 0:
			return app.Partial(fmt.Errorf("the settings are committed, but %s cannot switch to them: see pushctl status", app.SomeNames(failed)))
		case time.Now().After(deadline):
			return app.Partial(fmt.Errorf("the settings are committed, but not yet in force on %s: see pushctl status", names))
		}
		progress.Tell("waiting for " + names + " to switch")
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(500 * time.Millisecond):
		}
		nodes, _ = f.Nodes(ctx, keeperapi.Read{}) // an embedded keeper restarts with its node
	}
}
