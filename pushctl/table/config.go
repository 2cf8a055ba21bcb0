package table

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// documentLinesMax is how many lines of a document are shown, unless all are wanted.
const documentLinesMax = 10

// ConfigRow is an item of configuration in one scope.
type ConfigRow struct {
	Item     string                  `json:"item"`
	Set      *keeperapi.ScopedValue  `json:"set,omitempty"` // nil if no scope has the item
	Document *keeperapi.DocumentInfo `json:"document,omitempty"`
	Running  string                  `json:"rollout,omitempty"`
}

// Config renders items with their documents.
func Config(rows []ConfigRow, now time.Time, all bool) (lines []string) {
	for _, r := range rows {
		text := "not set"
		if r.Set != nil {
			text = Safe(r.Set.Value.Value) + "  " + ValueFrom(r.Set, now)
		}
		if r.Running != "" {
			text += "; rollout " + Safe(r.Running) + " is running"
		}
		lines = append(lines, fmt.Sprintf("%-13s %s", Safe(r.Item), text))
		if r.Document != nil {
			lines = append(lines, Document(r.Document, all)[1:]...)
		}
	}
	return lines
}

// Document renders a heading and the lines of a document.
func Document(d *keeperapi.DocumentInfo, all bool) []string {
	lines := []string{fmt.Sprintf("%s  %s, %s", Safe(d.ID), Safe(d.Item), units.Bytes(d.Bytes))}
	for i, l := range d.Lines {
		if i == documentLinesMax && !all {
			return append(lines, fmt.Sprintf("  and %d more", len(d.Lines)-i))
		}
		lines = append(lines, "  "+Safe(l))
	}
	return lines
}

// ConfigDiff is the difference between two versions of an item. From and To are empty for files and for an item that is not set.
type ConfigDiff struct {
	Item    string   `json:"item"`
	From    string   `json:"from,omitempty"`
	To      string   `json:"to,omitempty"`
	Removed []string `json:"removed,omitempty"`
	Added   []string `json:"added,omitempty"`
}

// Lines renders the difference.
func (d ConfigDiff) Lines() (lines []string) {
	for _, l := range d.Removed {
		lines = append(lines, "- "+Safe(l))
	}
	for _, l := range d.Added {
		lines = append(lines, "+ "+Safe(l))
	}
	if len(lines) == 0 {
		return []string{"no difference"}
	}
	return lines
}

// ItemChanges lists the lines that a change removes from items and adds to them.
func ItemChanges(deltas []keeperapi.Delta, all bool) (lines []string) {
	for _, d := range deltas {
		if d.Item == nil {
			continue
		}
		name := strings.TrimPrefix(d.Knob, keeperapi.ConfigPrefix)
		if d.Scope != keeperapi.Fleet {
			name += " on " + string(d.Scope)
		}
		lines = append(lines, signedLines("- "+name+": ", d.Item.Removed, d.Item.RemovedLines, all)...)
		lines = append(lines, signedLines("+ "+name+": ", d.Item.Added, d.Item.AddedLines, all)...)
	}
	return lines
}

// changedLinesMax is enough for every key of the item "settings".
const changedLinesMax = 20

func signedLines(prefix string, texts []string, count int, all bool) (lines []string) {
	if !all {
		texts = texts[:min(len(texts), changedLinesMax)]
	}
	for _, text := range texts {
		lines = append(lines, Safe(prefix+text))
	}
	if count > len(texts) {
		lines = append(lines, Safe(fmt.Sprintf("%sand %d more", prefix, count-len(texts))))
	}
	return lines
}

// undoItems returns the commands that undo a recorded change of items.
func undoItems(a *keeperapi.Answer) (lines []string) {
	for _, d := range a.Changes {
		line := Safe(fmt.Sprintf("Undo: pushctl config rollback %s r%d", strings.TrimPrefix(d.Knob, keeperapi.ConfigPrefix), a.Revision-1))
		if d.Item != nil && d.Old != d.New && !a.DryRun && a.Rollout == "" && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}
