package table

import (
	"encoding/json"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Inbox renders for whom stored messages wait.
func Inbox(all *pushdapi.Inboxes, now time.Time, wide bool, st Style) []string {
	if len(all.Top) == 0 {
		return []string{"no stored messages are waiting"}
	}
	g := &Grid{Columns: []Column{{Head: "USER", Key: true}, {Head: "WAITING", Right: true}, {Head: "BYTES", Right: true},
		{Head: "OLDEST", Right: true}, {Head: "TRIES", Right: true}, {Head: "PARKED", Right: true}}}
	for i := range all.Top {
		r := &all.Top[i]
		oldest, mark := units.Dash, Plain
		if !r.Oldest.IsZero() {
			oldest = units.Cell(now.Sub(r.Oldest).Seconds())
		}
		if r.Parked > 0 {
			mark = Bad
		}
		g.Rows = append(g.Rows, []Text{{S: Safe(r.User)}, {S: countCell(r.Waiting)}, {S: bytesCell(r.Bytes)}, {S: oldest}, {S: countCell(r.Tries)}, {countCell(r.Parked), mark}})
	}
	title := units.Plural(all.Waiting, "message") + " for " + units.Plural(all.Users, "user") + ", " + units.Bytes(all.Bytes)
	lines := append([]string{st.Apply(Strong, title)}, g.Lines(st.Columns(wide), st)...)
	if all.Parked > 0 {
		lines = append(lines, "", "parked: no longer sent, because the clients never acknowledged the messages")
	}
	return lines
}

// Messages renders what is stored for a user.
func Messages(user string, h *pushdapi.History, wide bool, st Style) []string {
	if len(h.Messages) == 0 && h.Parked > 0 {
		return Wrap(parkedNote(user, h.Parked), "  ", Columns)
	}
	if len(h.Messages) == 0 {
		return []string{Cut("no stored messages are waiting for "+Safe(user), Columns)}
	}
	g := &Grid{Columns: []Column{{Head: "SEQ"}, {Head: "ID", Flex: true}, {Head: "BYTES", Right: true}, {Head: "DATA", Flex: true}}}
	for _, m := range h.Messages {
		var f struct {
			Seq  uint64
			ID   string
			Data json.RawMessage
		}
		_ = json.Unmarshal(m, &f) // of a node that says it otherwise the rest is shown
		g.Rows = append(g.Rows, []Text{{S: strconv.FormatUint(f.Seq, 10)}, {S: Safe(or(f.ID))}, {S: units.Bytes(int64(len(f.Data)))}, {S: Safe(string(f.Data))}})
	}
	lines := append([]string{st.Apply(Strong, Cut(units.Plural(h.Count, "message")+" for "+Safe(user), Columns))}, g.Lines(st.Columns(wide), st)...)
	if h.More {
		lines = append(lines, "", "showing the oldest messages; for more: pushctl history --user USER --after SEQ")
	}
	if h.Parked > 0 {
		lines = append(append(lines, ""), Wrap(parkedNote(user, h.Parked), "  ", Columns)...)
	}
	return lines
}

func parkedNote(user string, n int64) string {
	return units.Plural(n, "message") + " for " + Safe(user) + " parked: sent inbox.tries_max times without an acknowledgement, and not sent again"
}
