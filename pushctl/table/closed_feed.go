package table

import (
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/units"
)

// The values of FeedEntry.Event.
const (
	FeedClosed    = "closed"
	FeedRefused   = "refused"
	FeedSkipped   = "skipped"   // entries beyond the limit
	FeedForgotten = "forgotten" // entries that a node has overwritten; they may not have matched the filters
)

// FeedEntry is one entry of pushctl closed -f. An entry that counts others has only a time, a reason and Count.
type FeedEntry struct {
	Event string `json:"event"`
	Count uint64 `json:"count"` // of connections
	ClosedRow
}

// Feed renders the entries of one second. nodeWidth is the width of the longest node name.
func Feed(entries []FeedEntry, nodeWidth int, st Style) (lines []string) {
	left := map[string]map[string]uint64{FeedSkipped: {}, FeedForgotten: {}}
	for i := range entries {
		e := &entries[i]
		if by := left[e.Event]; by != nil {
			by[e.Reason] += e.Count
			continue
		}
		lines = append(lines, feedLine(e, nodeWidth, st))
	}
	if by := left[FeedSkipped]; len(by) > 0 {
		lines = append(lines, st.Apply(Warn, "…and "+units.Count(total(by))+" more: "+strings.Join(counts(by, " "), ", ")))
	}
	if by := left[FeedForgotten]; len(by) > 0 {
		lines = append(lines, st.Apply(Warn, "…and up to "+units.Count(total(by))+" more, beyond stats.closed_max: "+strings.Join(counts(by, " "), ", ")))
	}
	return lines
}

func total(by map[string]uint64) (sum uint64) {
	for _, n := range by {
		sum += n
	}
	return sum
}

func feedLine(e *FeedEntry, nodeWidth int, st Style) string {
	mark, why := Plain, []string{e.Reason}
	if e.Refused {
		mark = Warn
	} else {
		why = append(why, "after "+units.Seconds(round(e.AgeSeconds)), orNone(e.Queued > 0, units.Plural(e.Queued, "message")+" unread"))
	}
	why = append(why, e.Detail, orNone(e.User == "" && e.Peer != "", "from "+e.Peer))
	why = slices.DeleteFunc(why, func(s string) bool { return s == "" })
	protocol := e.Protocol
	if protocol == "none" {
		protocol = ""
	}
	return strings.Join([]string{e.At.Local().Format("15:04:05"), Pad(Safe(name(e.Node)), nodeWidth, false), st.Apply(mark, Pad(e.Event, 7, false)),
		Pad(Safe(or(e.shownUser())), 10, false), Pad(Safe(or(protocol)), 6, false), Safe(strings.Join(why, ", "))}, "  ")
}
