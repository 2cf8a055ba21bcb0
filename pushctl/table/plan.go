package table

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Plan lists all that a change would do: the lines of items, then knobs, then API tokens.
func Plan(a *keeperapi.Answer, wide bool, st Style) []string {
	isItem := func(d keeperapi.Delta) bool { return d.Item != nil && d.Item.AddedLines+d.Item.RemovedLines > 0 }
	lines := append(ItemChanges(a.Changes, wide), deltas("~", slices.DeleteFunc(slices.Clone(a.Changes), isItem), st)...)
	for _, t := range a.TokenChanges {
		rights := string(t.Role) + orNone(len(t.Only) > 0, ", only "+strings.Join(t.Only, ",")) +
			orNone(len(t.Users) > 0, ", users "+commaList(t.Users)) + orNone(len(t.Groups) > 0, ", groups "+commaList(t.Groups)) + lateAfter(&t.Rights) +
			orNone(t.Expires != 0, ", until "+t.Expires.Go().Format(time.DateTime))
		line := "+ token " + t.Name + ": " + rights
		if t.Remove {
			line = "- token " + t.Name
		} else if t.Existed {
			line = "~ token " + t.Name + ": now " + rights
		}
		lines = append(lines, Safe(line))
	}
	return lines
}

// Recorded is Answer after Plan has listed the changes.
func Recorded(a *keeperapi.Answer, extra string, wide bool, st Style) []string {
	count := len(a.Changes) + len(a.TokenChanges)
	if count == 0 && a.Checked == nil && a.Rollout == "" {
		return []string{"nothing to change: the keepers already have these values"}
	}
	lines := slices.Concat([]string{st.Apply(Strong, cmp.Or(orNone(a.DryRun, "dry run"), Rev(a.Revision))) + "  " + units.Plural(int64(count), "change")},
		effects(a, extra, wide, st))
	if a.DryRun || a.Rollout != "" && extra == "" { // an aborted rollout has nothing to undo
		return lines
	}
	return append(lines, UndoLine(a))
}

// UndoLine has the command that undoes a whole change.
func UndoLine(a *keeperapi.Answer) string { return "Undo: pushctl apply --undo " + Rev(a.Revision) }
