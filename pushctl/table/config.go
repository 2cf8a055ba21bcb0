package table

import (
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/units"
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
