package table

import (
	"encoding/json"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Page shows a page of a user's or group's stored messages. backward says that further messages are older.
func Page(h *pushdapi.History, backward, wide bool, st Style) []string {
	if len(h.Messages) == 0 {
		return []string{"no stored messages"}
	}
	g := &Grid{Columns: []Column{{Head: "SEQ"}, {Head: "TIME"}, {Head: "ID", Flex: true}, {Head: "FROM", Flex: true}, {Head: "DATA", Flex: true}}}
	for _, entry := range h.Messages {
		var m struct {
			Seq      uint64
			Time     int64
			ID, From string
			Replaced bool
			Data     json.RawMessage
		}
		_ = json.Unmarshal(entry, &m) // the fields that were read are shown
		data := Safe(string(m.Data))
		if m.Replaced {
			data = "(edited) " + data
		}
		g.Rows = append(g.Rows, []Text{{S: strconv.FormatUint(m.Seq, 10)}, {S: time.UnixMilli(m.Time).Format("01-02 15:04:05")}, {S: Safe(or(m.ID))}, {S: Safe(or(m.From))}, {S: data}})
	}
	lines := g.Lines(st.Columns(wide), st)
	if h.Missed {
		lines = append(lines, "", "some earlier messages are no longer stored")
	}
	switch {
	case h.More && backward:
		lines = append(lines, "", "for older messages, use --before "+g.Rows[0][0].S)
	case h.More:
		lines = append(lines, "", "for newer messages, use --after "+g.Rows[len(g.Rows)-1][0].S)
	}
	return lines
}
