package table

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/x/ansi"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// ClosedRow is a closed connection with the node it was on.
type ClosedRow struct {
	Node string `json:"node"`
	pushdapi.ClosedRow
}

// shownUser puts a question mark behind a name that a refused client has only claimed.
func (r *ClosedRow) shownUser() string {
	if r.User == "" && r.ClaimedUser != "" {
		return r.ClaimedUser + "?"
	}
	return r.User
}

// Closed renders connections that are gone, latest first, of several nodes with
// the node's name. now decides which times need a date.
func Closed(rows []ClosedRow, several bool, reason string, now time.Time, wide bool, st Style) []string {
	if len(rows) == 0 {
		return []string{"no connection closed" + orNone(reason != "", " with reason "+reason)}
	}
	g := closedGrid(slices.ContainsFunc(rows, func(r ClosedRow) bool { return r.Client != "" }))
	by := map[string]uint64{}
	for i := range rows {
		id := rows[i].Conn
		if several {
			id = ConnID(rows[i].Node, id)
		}
		g.Rows = append(g.Rows, closedCells(&rows[i], id, now))
		by[rows[i].Reason]++
	}
	title := fmt.Sprintf("%s closed, latest first", units.Plural(int64(len(rows)), "connection"))
	lines := []string{st.Apply(Strong, title) + "  " + Fit(counts(by, " "), ", ", Columns-2-Width(title))}
	lines = append(lines, g.Lines(st.Columns(wide), st)...)
	lines = append(lines, cutDetails(rows, strings.Join(lines, "\n"))...)
	if by["slow"] > 0 && reason == "" {
		lines = append(lines, "", "slow clients were disconnected: pushctl closed --reason slow")
	}
	return lines
}

// cutDetails repeats the latest details that the table has cut, each with the address of its latest client.
func cutDetails(rows []ClosedRow, shown string) (lines []string) {
	const detailsMax = 5
	for i := 0; i < len(rows) && len(lines) < detailsMax; i++ {
		if detail := Safe(rows[i].Detail); !strings.Contains(shown, detail) {
			lines = append(lines, detail+orNone(rows[i].Peer != "", " (last from "+Safe(rows[i].Peer)+")"))
			shown += "\n" + detail
		}
	}
	if lines == nil {
		return nil
	}
	return strings.Split("\n"+ansi.Wrap(strings.Join(lines, "\n"), Columns, ""), "\n")
}

func closedGrid(showClient bool) *Grid {
	return &Grid{Columns: []Column{
		{Head: "NODE", Wide: true}, {Head: "CLOSED", Right: true}, {Head: "CONN"}, {Head: "USER", Flex: true}, {Head: "PROTO"},
		{Head: "REASON", Flex: true}, {Head: "OPEN", Right: true}, {Head: "OUT", Right: true, Wide: true}, {Head: "LEFT", Right: true},
		{Head: "DROPS", Right: true}, {Head: "BYTES LEFT", Right: true, Wide: true}, {Head: "IN/s", Right: true, Wide: true},
		{Head: "OUT/s", Right: true, Wide: true}, {Head: "PEAK", Right: true, Wide: true}, {Head: "RTT", Right: true, Wide: true},
		{Head: "UP", Right: true, Wide: true}, {Head: "PEER", Wide: true}, {Head: "CLIENT", Wide: !showClient}, {Head: "DETAIL", Flex: true}}}
}

func closedCells(r *ClosedRow, id string, now time.Time) []Text {
	mark := Plain
	if r.Reason == "slow" || r.Reason == "error" || r.Reason == "memory" {
		mark = Bad
	}
	return []Text{
		{S: Safe(name(r.Node))}, {S: when(r.At, now)}, {S: Safe(or(id))}, {S: Safe(or(r.shownUser()))}, {S: or(r.Proto)},
		{Safe(r.Reason), mark}, {S: units.Cell(r.AgeSeconds)}, {S: countCell(int64(r.Delivered))}, {S: countCell(r.Queued)},
		dropCell(r.Drops), {S: bytesCell(r.QueuedB)}, {S: units.Figure(r.In10)},
		{S: units.Figure(r.Out10)}, {S: column.Mean(r.Peak100)}, {S: rttCell(r.RTTSeconds)},
		{S: countCell(int64(r.Received))}, {S: Safe(or(r.Peer))}, {S: Safe(or(r.Client))}, {S: Safe(r.Detail)}}
}

// when is a time of day, with the date when that is not clear by itself.
func when(t, now time.Time) string {
	if d := now.Sub(t); d > 20*time.Hour || d < -time.Hour {
		return t.Local().Format("01-02 15:04")
	}
	return t.Local().Format("15:04:05")
}

// Result says in one line what became of a send.
func Result(r *pushdapi.Result) string {
	var parts []string
	if r.Delivered > 0 {
		parts = append(parts, "delivered to "+units.Plural(int64(r.Delivered), "connection"))
	}
	if r.Stored > 0 {
		parts = append(parts, "stored for "+units.Plural(int64(r.Stored), "receiver"))
	}
	if r.Kept > 0 {
		parts = append(parts, "buffered for "+units.Plural(int64(r.Kept), "recently disconnected user"))
	}
	if n := r.Absent - min(r.Absent, r.Kept); n > 0 {
		parts = append(parts, units.Plural(int64(n), "user")+" not connected")
	}
	if items := counts(r.Dropped, " "); len(items) > 0 {
		parts = append(parts, "dropped "+strings.Join(items, ", "))
	}
	if r.Pending > 0 {
		parts = append(parts, units.Count(r.Pending)+" pending")
	}
	if len(parts) == 0 {
		return "not delivered to any connection"
	}
	return strings.Join(parts, "; ")
}

// OfUser puts together what several nodes say of one user, who is absent only
// where none has him.
func OfUser(nodes []*pushdapi.Result) *pushdapi.Result {
	sum := &pushdapi.Result{}
	absent := true
	for _, r := range nodes {
		sum.Add(r)
		absent = absent && r.Absent > 0
	}
	if !absent {
		sum.Absent, sum.Kept = 0, 0
	}
	sum.Absent, sum.Kept = min(1, sum.Absent), min(1, sum.Kept)
	return sum
}

// TraceHead is the heading over trace lines.
func TraceHead(st Style) string {
	return st.Apply(Faint, traceLine("TIME", "CONN", "EVENT", "SEQ", "BYTES", "QUEUE", "ID  NOTE"))
}

// Trace is one event as a line.
func Trace(e *pushdapi.TraceEvent, wide bool, st Style) string {
	mark := Plain
	switch e.Event {
	case "drop", "lost", "stall":
		mark = Bad
	case "open", "close", "resume":
		mark = Strong
	}
	tail := strings.TrimSpace(Safe(e.ID) + "  " + Safe(e.Note))
	line := traceLine(e.At.Local().Format("15:04:05.000"), or(e.Conn), Safe(e.Event), orNone(e.Seq > 0, units.Count(e.Seq)),
		orNone(e.Bytes > 0, units.Count(e.Bytes)), orNone(e.Queue > 0, units.Count(e.Queue)), tail)
	if !wide {
		line = Cut(line, Columns)
	}
	return st.Apply(mark, line)
}

func traceLine(at, conn, event, seq, bytes, queue, tail string) string {
	return strings.TrimRight(Pad(at, 12, false)+"  "+Pad(conn, 9, false)+"  "+Pad(event, 7, false)+
		Pad(seq, 6, true)+Pad(bytes, 7, true)+Pad(queue, 7, true)+"   "+tail, " ")
}
