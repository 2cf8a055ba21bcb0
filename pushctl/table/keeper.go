package table

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// KeeperStatus renders the keepers and what they know.
func KeeperStatus(s *keeperapi.Status, wide bool, st Style) []string {
	left := Cut(orName(s.Cluster, "cluster"), 40) + "  " + Rev(s.Revision)
	right, mark := keepersVerdict(s)
	head := Sides(left, right)
	lines := []string{st.Apply(Strong, left) + head[len(left):len(head)-len(right)] + st.Apply(mark, right)}
	now := s.NowMS.Go()
	g := &Grid{Columns: []Column{{Head: "KEEPER", Key: true}, {Head: "ROLE"}, {Head: "ADDRESS", Flex: true}, {Head: "STATE"}, {Head: "SINCE", Right: true},
		{Head: "BEHIND", Right: true}, {Head: "NOTE", Flex: true}}}
	for i := range s.Members {
		g.Rows = append(g.Rows, memberCells(&s.Members[i], s, now))
	}
	lines = append(lines, g.Lines(st.Columns(wide), st)...)
	n := &s.Nodes
	lines = append(lines, "", fmt.Sprintf("nodes     %s, %s alive, %s current, %s behind, %s refused", units.Count(n.Total), units.Count(n.Alive), units.Count(n.Current), units.Count(n.Behind), units.Count(n.Nacked)))
	self := fmt.Sprintf("%s, up %s, %s, %s, log %s at %s, term %s", Safe(or(s.Version)), Span(time.Duration(s.UptimeMS)*time.Millisecond),
		units.Plural(int64(s.Sessions), "session"), units.Plural(int64(s.Watchers), "watcher"), or(s.LogKind), units.Count(s.LogIndex), units.Count(s.Term))
	if s.DiskFree != 0 {
		self += ", " + units.Bytes(s.DiskFree) + " of disk left"
	}
	lines = append(lines, hang(Safe(s.ID), self, 10)...)
	if wide {
		lines = append(lines, fmt.Sprintf("%s  committed %s, snapshot at %s, values at %s, leader's API %s", Pad("", 8, false), units.Count(s.Committed),
			countCell(int64(s.SnapshotIndex)), Rev(s.ValuesRevision), or(Safe(s.LeaderAPI))))
	}
	return append(lines, keeperAdvice(s)...)
}

// hang wraps text behind a label, or below a label that is too long for width columns.
func hang(label, text string, width int) []string {
	lines := Block(text, strings.Repeat(" ", width))
	if len(lines) == 0 {
		return []string{label}
	}
	if Width(label) >= width {
		return append([]string{label}, lines...)
	}
	lines[0] = Pad(label, width, false) + lines[0][width:]
	return lines
}

func orName(s, none string) string {
	if s == "" {
		return none
	}
	return Safe(s)
}

func keepersVerdict(s *keeperapi.Status) (string, Mark) {
	switch down := silent(s); {
	case s.LeaderID == "":
		return "no leader", Bad
	case down > 0:
		return units.Plural(int64(down), "keeper") + " unreachable", Bad
	case slices.ContainsFunc(s.Members, diskLow) || low(s.DiskFree):
		return "disk nearly full", Bad
	}
	return "healthy", Good
}

func low(free uint64) bool { return free != 0 && free < keeperapi.DiskLow }

func diskLow(m keeperapi.Member) bool { return low(m.DiskFree) }

// silent counts members that the leader knows not to be well.
func silent(s *keeperapi.Status) (n int) {
	for i := range s.Members {
		if m := &s.Members[i]; m.Known && !m.OK {
			n++
		}
	}
	return n
}

func memberCells(m *keeperapi.Member, s *keeperapi.Status, now time.Time) []Text {
	role := "member"
	switch {
	case m.Leader:
		role = "leader"
	case !m.Voter:
		role = "joining" // has no vote until it has caught up
	}
	state, mark := units.Dash, Plain
	if m.Known {
		state, mark = "up", Good
		if !m.OK {
			state, mark = "unreachable", Bad
		}
	}
	since, lag := units.Dash, units.Dash
	if m.SinceMS != 0 {
		since = units.Cell(max(0, round(now.Sub(m.SinceMS.Go()).Seconds())))
	}
	if m.Known && !m.Leader {
		lag = units.Count(m.Lag)
	}
	note := Safe(m.Reason)
	if diskLow(*m) {
		note += orNone(note != "", "; ") + "disk: " + units.Bytes(m.DiskFree) + " left"
	}
	if m.ID == s.ID {
		note = "queried" + orNone(s.Embedded, ", embedded in pushd") + orNone(note != "", "; "+note)
	}
	return []Text{{S: Safe(m.ID)}, {S: role}, {S: Safe(m.Address)}, {state, mark}, {S: since}, {S: lag}, {S: note}}
}

// keeperAdvice says what to do next when something is wrong.
func keeperAdvice(s *keeperapi.Status) []string {
	voters, down := 0, 0
	for i := range s.Members {
		if m := &s.Members[i]; m.Voter {
			voters++
			if m.Known && !m.OK {
				down++
			}
		}
	}
	spare := (voters-1)/2 - down
	recovery, replace := "pushctl keeper recover", "replace it with pushctl keeper remove ID and pushctl keeper join."
	if s.Hosts > 0 {
		recovery, replace = "pushctl recover --help", "replace its host with pushctl nodes remove NAME and pushctl join."
	}
	switch {
	case s.LeaderID == "":
		return []string{"", "There is no leader: nodes keep their knob values, but changes are impossible.",
			"Start the missing keepers; if their disks are lost, see " + recovery + "."}
	case down > 0 && spare <= 0:
		return []string{"", "One more failure will block knob changes. Restart the unreachable keeper, or", replace}
	case slices.ContainsFunc(s.Members, diskLow) || low(s.DiskFree):
		return []string{"", "A keeper with a full disk accepts no changes: free up space in its state_dir."}
	case s.Nodes.Nacked+s.Nodes.Behind > 0:
		return []string{"", "list the affected nodes: pushctl nodes"}
	}
	return nil
}
