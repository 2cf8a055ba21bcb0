package table

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Whereabouts is a user on all nodes.
type Whereabouts struct {
	User          string                `json:"user"`
	Online        bool                  `json:"online"` // has a connection
	BetweenPolls  bool                  `json:"between_polls,omitempty"`
	BarredSeconds float64               `json:"barred_seconds,omitempty"`
	Revocations   []pushdapi.Revocation `json:"revocations,omitempty"`
	Nodes         []pushdapi.UserInfo   `json:"nodes"` // that know the user
	// UnansweredNodes are those of which nothing is known.
	UnansweredNodes []string `json:"unanswered_nodes,omitempty"`
	Stored          *Stored  `json:"stored,omitempty"` // of a user without a connection, or with History
	History         *Trail   `json:"history,omitempty"`
}

// Stored is what the store has for a user.
type Stored struct {
	Waiting int64    `json:"waiting"` // messages to the user that are not acknowledged
	Parked  int64    `json:"parked"`
	Follows []string `json:"follows"`
	Error   string   `json:"error,omitempty"` // why some of this is not known
}

func (s *Stored) notes(user string) (notes []string) {
	if s.Waiting > 0 {
		notes = append(notes, units.Plural(s.Waiting, "stored message")+" not acknowledged: pushctl inbox --user "+Safe(pushdapi.Quote(user)))
	}
	if s.Parked > 0 {
		notes = append(notes, parkedNote(user, s.Parked))
	}
	if len(s.Follows) > 0 {
		notes = append(notes, "follows "+Safe(strings.Join(s.Follows, " ")))
	}
	if s.Error != "" {
		notes = append(notes, "stored messages not shown: "+Safe(s.Error))
	}
	return notes
}

// Gather makes one picture of answers, each of which may be for all nodes. What a node
// says of itself counts.
func Gather(user string, answers []*pushdapi.UserInfo) *Whereabouts {
	w := &Whereabouts{User: user, Nodes: []pushdapi.UserInfo{}}
	by, silent := map[string]pushdapi.UserInfo{}, map[string]bool{}
	for _, a := range answers {
		for _, there := range a.Elsewhere {
			by[there.Node] = there
		}
		for _, name := range a.UnansweredNodes {
			silent[name] = true
		}
	}
	for _, a := range answers {
		here := *a
		if len(a.Revocations) > len(w.Revocations) {
			w.Revocations = a.Revocations
		}
		here.Elsewhere, here.UnansweredNodes, here.Revocations = nil, nil, nil
		by[a.Node] = here
	}
	for _, node := range slices.Sorted(maps.Keys(by)) {
		there := by[node]
		delete(silent, node)
		there.Online = there.Connections() > 0
		w.Online = w.Online || there.Online
		w.BarredSeconds = max(w.BarredSeconds, there.BarredSeconds)
		if there.IsKnown() {
			w.Nodes = append(w.Nodes, there)
		}
	}
	w.BetweenPolls = !w.Online && slices.ContainsFunc(answers, func(a *pushdapi.UserInfo) bool { return a.Online })
	w.UnansweredNodes = slices.Sorted(maps.Keys(silent))
	return w
}

// User renders where somebody is.
func User(w *Whereabouts, now time.Time, wide bool, st Style) []string {
	g := &Grid{Columns: []Column{{Head: "NODE", Key: true}, {Head: "CONN"}, {Head: "PROTO"}, {Head: "SINCE", Right: true}, {Head: "QUEUED", Right: true},
		{Head: "BYTES", Right: true}, {Head: "WAIT", Right: true}, {Head: "DROPS", Right: true}, {Head: "GROUPS", Flex: true}}}
	var notes []string
	unanswered := 0
	for _, there := range w.Nodes {
		for _, c := range there.Sessions {
			groups := slices.Sorted(slices.Values(c.Groups))
			g.Rows = append(g.Rows, []Text{{S: Safe(name(there.Node))}, {S: Safe(c.Conn)}, {S: or(c.Proto)}, {S: units.Cell(c.AgeSeconds)}, {S: countCell(c.Queued)},
				{S: bytesCell(c.Bytes)}, {column.Estimate(c.Wait), markOf(column.EstimateLevel(c.Wait))}, dropCell(c.Drops), {S: Safe(or(strings.Join(groups, " ")))}})
		}
		if unanswered += there.Unanswered; there.Replay > 0 {
			notes = append(notes, fmt.Sprintf("%s buffered on %s for replay", units.Plural(int64(there.Replay), "message"), Safe(name(there.Node))))
		}
		if there.Standby != "" {
			notes = append(notes, fmt.Sprintf("%s holds a second copy of the replay buffer on %s", Safe(there.Standby), Safe(name(there.Node))))
		}
		if len(there.DroppedBy) > 0 {
			notes = append(notes, fmt.Sprintf("dropped on %s before reaching a connection: %s", Safe(name(there.Node)), strings.Join(counts(there.DroppedBy, " "), ", ")))
		}
	}
	title := "is not connected"
	switch {
	case w.Online:
		title = "has " + units.Plural(int64(len(g.Rows)+unanswered), "connection")
	case w.BetweenPolls:
		title = "is between two long polls"
	}
	lines := []string{st.Apply(Strong, Cut(Safe(w.User), Columns-Width(title)-1)+" "+title)}
	if len(g.Rows) > 0 {
		lines = append(lines, g.Lines(st.Columns(wide), st)...)
	}
	if unanswered > 0 {
		notes = append(notes, units.Plural(int64(unanswered), "connection")+" on an event loop that is too busy to respond")
	}
	if !w.Online && !w.BetweenPolls {
		notes = append(notes, "for the last close or refused login: pushctl why "+Safe(pushdapi.Quote(w.User)))
	}
	if w.BarredSeconds > 0 {
		notes = append(notes, "banned for another "+units.Seconds(w.BarredSeconds))
	}
	notes = append(notes, revocationNotes(w.Revocations, now)...)
	if len(w.UnansweredNodes) > 0 {
		notes = append(notes, "no response from "+Safe(strings.Join(w.UnansweredNodes, ", "))+": connections there are not shown")
	}
	for i, n := range notes {
		notes[i] = Cut(n, Columns)
	}
	notes = append(notes, w.ReportLines()...)
	if w.Stored != nil {
		for _, n := range w.Stored.notes(w.User) {
			notes = append(notes, Wrap(n, "  ", Columns)...)
		}
	}
	if len(notes) > 0 {
		lines = append(append(lines, ""), notes...)
	}
	if w.History != nil {
		lines = append(append(lines, ""), userHistory(w.History, now, wide, st)...)
	}
	return lines
}

// ReportLines describes the latest failure that the user's client has reported, if there is one.
func (w *Whereabouts) ReportLines() []string {
	if r := w.lastReport(); r != nil {
		return Wrap(reportNote(r), "  ", Columns)
	}
	return nil
}

// lastReport returns the latest report that any node has received, or nil.
func (w *Whereabouts) lastReport() (last *pushdapi.Report) {
	for _, there := range w.Nodes {
		if r := there.Report; r != nil && (last == nil || r.AgoSeconds < last.AgoSeconds) {
			last = r
		}
	}
	return last
}

func reportNote(r *pushdapi.Report) string {
	return Safe(fmt.Sprintf("%s reported a failure %s ago at the stage %s, with the reason %q%s", cmp.Or(r.Client, "a client"), units.Seconds(r.AgoSeconds), r.Stage, r.Reason,
		orNone(r.WaitedMS >= 1000, ", after "+units.Seconds(float64(r.WaitedMS/1000)))))
}

// revocationsShown limits the lines about revocations to the latest.
const revocationsShown = 10

func revocationNotes(all []pushdapi.Revocation, now time.Time) (notes []string) {
	for _, r := range all[:min(len(all), revocationsShown)] {
		what := map[string]string{pushdapi.RevokedBan: "banned", pushdapi.RevokedLogin: "a login ended", pushdapi.RevokedTokens: "rights changed",
			pushdapi.RevokedGroup: "removed from " + Safe(r.Group), pushdapi.RevokedErasure: "erased"}[r.Kind]
		notes = append(notes, fmt.Sprintf("revoked for earlier tokens: %s %s ago", cmp.Or(what, Safe(r.Kind)), units.Seconds(max(0, now.Sub(r.At).Round(time.Second).Seconds()))))
	}
	if more := len(all) - revocationsShown; more > 0 {
		notes = append(notes, units.Plural(more, "earlier revocation")+" not shown: add -o json")
	}
	return notes
}
