package table

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Widths of the stats screen: label, now, and three windows, then free text.
const (
	statsLabel = 15
	statsNow   = 11
	statsWin   = 10
	statsText  = Columns - statsLabel - statsNow - 3*statsWin - 2
)

// Stats renders one node at a glance. wide adds totals and the loops.
func Stats(s *pushdapi.Stats, wide bool, st Style) []string {
	lines := []string{statsTitle(s, st), statsHead(st)}
	lines = append(lines, statsRates(s, wide)...)
	lines = append(lines, statsBudget(s)...)
	lines = append(lines, statsHeartbeat(s)...)
	lines = append(lines, statsRetained(s)...)
	lines = append(lines, statsLinks(s)...)
	lines = append(lines, statsInbox(s.Inbox)...)
	lines = append(lines, statsEvents("events", s.Events)...)
	lines = append(lines, statsApps(s)...)
	lines = append(lines, statsProcess(s)...)
	if wide {
		lines = append(lines, statsTotals(s)...)
	}
	return append(lines, statsLoops(s, wide, st)...)
}

func statsTitle(s *pushdapi.Stats, st Style) string {
	left := fmt.Sprintf("%s  up %s  pushd %s  knobs %s", Safe(name(s.Node)), units.Seconds(s.UptimeSeconds),
		Safe(s.Version), s.Knobs())
	word, mark := standing(s)
	gap := strings.Repeat(" ", max(2, Columns-Width(left)-Width(word)))
	return st.Apply(Strong, left) + gap + st.Apply(mark, word)
}

// Health is one word or two on whether the node itself is well, whatever its clients, peers, store
// and back ends do.
func Health(s *pushdapi.Stats) (string, Mark) {
	return verdict(s, func(p pushdapi.Problem) bool { return p.NotReady || p.Component == health.Nodes })
}

// standing is the node's most serious problem of any kind.
func standing(s *pushdapi.Stats) (string, Mark) {
	return verdict(s, func(pushdapi.Problem) bool { return true })
}

func verdict(s *pushdapi.Stats, counts func(pushdapi.Problem) bool) (string, Mark) {
	if s.State != "" && s.State != "serving" {
		return Safe(s.State), Warn
	}
	for _, p := range s.Problems {
		if counts(p) {
			return Safe(p.Summary), stateMark(p.Severity)
		}
	}
	return "healthy", Good
}

func statsHead(st Style) string {
	return st.Apply(Faint, statsLine("", "now", "1 s", "10 s", "100 s", ""))
}

func statsLine(label, now, s1, s10, s100, text string) string {
	line := label + " " + Pad(now, statsLabel+statsNow-Width(label)-1, true) +
		Pad(s1, statsWin, true) + Pad(s10, statsWin, true) + Pad(s100, statsWin, true)
	if text != "" {
		line += "  " + text
	}
	return strings.TrimRight(line, " ")
}

func windows(label, now string, w pushdapi.Windows, f func(float64) string, text string) string {
	return statsLine(label, now, f(w.S1), f(w.S10), f(w.S100), text)
}

// statsBudget reports the publish requests that wait to be admitted.
func statsBudget(s *pushdapi.Stats) []string {
	if s.PublishWaiting == 0 {
		return nil
	}
	return []string{join("publish budget", []string{units.Plural(s.PublishWaiting, "request") + " waiting"})}
}

// statsHeartbeat tells what heartbeats have cost and found since the start.
func statsHeartbeat(s *pushdapi.Stats) []string {
	t, dead := &s.Totals, s.ClosedBy["heartbeat"]
	if t.PingsSaved == 0 && t.DeadSeconds == 0 {
		return nil
	}
	return []string{join("heartbeat", []string{units.Plural(int64(t.Pings), "ping"), orNone(t.PingsSaved > 0, units.Count(t.PingsSaved)+" skipped"),
		orNone(dead > 0, units.Count(dead)+" timed out after "+units.Seconds(t.DeadSeconds/float64(max(1, dead))))})}
}

// statsRetained reports the last values that were evicted since the start.
func statsRetained(s *pushdapi.Stats) []string {
	if s.Totals.RetainedEvicted == 0 {
		return nil
	}
	return []string{join("retained", []string{units.Plural(int64(s.Totals.RetainedEvicted), "last value") + " evicted: raise retain.bytes_max"})}
}

// statsLinks tells of the queues to other nodes.
func statsLinks(s *pushdapi.Stats) (lines []string) {
	for _, l := range s.Links {
		text := ""
		switch {
		case l.Via != "":
			text = "through " + Safe(l.Via)
		case l.Silent:
			text = "not responding"
		case l.WaitSeconds >= 0.1:
			text = "oldest " + units.Seconds(l.WaitSeconds)
		}
		lines = append(lines, windows("to "+Safe(l.Node), units.Count(l.Queued), l.Out, units.Rate, text))
	}
	if p := s.Partitions; p != nil && p.ResendBytesMax > 0 && (len(s.Links) > 0 || p.Resent > 0) {
		lines = append(lines, join("resend", []string{units.Bytes(int64(p.ResendBytes)) + " of " + units.Bytes(int64(p.ResendBytesMax)) + " buffered",
			units.Count(p.Resent) + " sent again"}))
	}
	return lines
}

// statsInbox tells what became of stored messages since the start.
func statsInbox(b *pushdapi.Inbox) []string {
	if b == nil {
		return nil
	}
	some := func(n uint64, what string) string { return orNone(n > 0, units.Count(n)+" "+what) }
	lines := []string{join("stored", []string{units.Count(b.Stored) + " since start", some(uint64(b.Waiting), "being written"),
		some(b.Refused, "refused"), some(b.Dropped, "missed"), some(b.Parked, "parked"), some(b.Paced, "slowed by low memory")})}
	if b.Out != (pushdapi.Windows{}) {
		lines = append(lines, windows("  writes", units.Count(b.Waiting), b.Out, units.Rate, latency(b.Write, false)))
	}
	if missed := counts(b.DroppedBy, " "); len(missed) > 0 {
		lines = append(lines, join("  missed by", missed))
	}
	return lines
}

// statsApps tells of each application: its connections, and what they are delivered.
func statsApps(s *pushdapi.Stats) (lines []string) {
	for _, a := range s.Apps {
		lines = append(lines, windows("app "+Safe(a.Name), units.Count(a.Connections), a.Out, units.Rate, orNone(a.Dropped > 0, units.Count(a.Dropped)+" dropped")))
		if refused := counts(a.RefusedBy, " "); len(refused) > 0 {
			lines = append(lines, join("  refused by", refused))
		}
		lines = append(lines, statsEvents("  events", a.Events)...)
		lines = append(lines, statsEvents("  webhooks", a.Webhooks)...)
	}
	return lines
}

// statsEvents tells of the queue to the back end.
func statsEvents(label string, e *pushdapi.Events) []string {
	if e == nil {
		return nil
	}
	text := ""
	switch {
	case e.Gone:
		text = "endpoint is gone (410)"
	case e.WaitSeconds >= 1:
		text = "oldest " + units.Seconds(e.WaitSeconds)
	}
	lines := []string{windows(label, units.Count(e.Queued), e.Out, units.Rate, Cut(text, statsText))}
	if e.Failing != "" && !e.Gone {
		lines = append(lines, Cut("  failing        "+Safe(e.Failing), Columns))
	}
	lost := counts(e.DroppedBy, " ")
	if e.Busy > 0 {
		lost = append(lost, "busy "+units.Count(e.Busy))
	}
	if len(lost) > 0 {
		lines = append(lines, "  dropped        "+strings.Join(lost, ", "))
	}
	return lines
}

func plus(v float64) string {
	if s := units.Rate(v); s != units.Dash {
		return "+" + s
	}
	return units.Dash
}

// statsLogins shows the clients that wait to log in, as long as the longest window remembers any.
func statsLogins(l *pushdapi.Logins) []string {
	if l == nil || l.Waiting() == 0 && l.Level.S100 < 1 {
		return nil
	}
	outlook := orNone(l.Rate > 0, "about "+units.Seconds(math.Ceil(l.ExpectedSeconds))+" to go")
	if l.Partial {
		outlook = "more keep retrying"
	}
	return []string{
		windows("logins waiting", units.Count(l.Waiting()), l.Level, column.Mean, outlook),
		windows("  oldest", units.Seconds(l.OldestSeconds), l.Age, units.Seconds, ""),
	}
}

// statsTLS tells of clients that speak TLS with the node.
func statsTLS(s *pushdapi.Stats) []string {
	t := s.TLS
	if t == nil {
		return nil
	}
	failed := counts(t.FailedBy, " ")
	return []string{join("  tls", []string{units.Rate(t.Handshakes.S10) + " handshakes", orNone(t.Waiting > 0, units.Count(t.Waiting)+" waiting"),
		orNone(len(failed) > 0, "failed: "+strings.Join(failed[:min(2, len(failed))], ", ")),
		"certificate expires in " + units.Seconds(round(max(0, t.Expires.Sub(s.At).Seconds())))})}
}

// statsTee says that a node is mirrored, or is what others are mirrored to.
func statsTee(s *pushdapi.Stats) (lines []string) {
	if t := s.Tap; t != nil && t.Active {
		lines = append(lines, join("  mirrored", []string{units.Count(t.Connections), units.Percent(t.Sample) + " of users",
			"for " + units.Seconds(s.At.Sub(t.Since).Seconds()), "cpu " + units.Percent(t.CPUPercent),
			orNone(t.Torn > 0, units.Count(t.Torn)+" incomplete")}))
	} else if n := s.Connections.Sampled; n > 0 { // of a fleet
		lines = append(lines, join("  mirrored", []string{units.Count(n)}))
	}
	if s.Shadow {
		lines = append(lines, join("  shadow", []string{"accepts only mirrored clients",
			orNone(s.ShadowCut[pushdapi.CutUplink] > 0, units.Plural(int64(s.ShadowCut[pushdapi.CutUplink]), "uplink message")+" discarded")}))
	}
	return lines
}

// statsRates are the rows that a fleet's sum has too.
func statsRates(s *pushdapi.Stats, wide bool) []string {
	c, q := &s.Connections, &s.Queued
	protos := statsText
	if wide {
		protos = Columns
	}
	lines := []string{
		windows("connections", units.Count(c.Total), c.Accepted, plus, Fit(counts(c.ByProto, " "), "  ", protos)),
	}
	users := cmp.Or(s.Service, &pushdapi.Service{Users: s.Users}) // Stats.Users includes the probes, and omits users between two polls
	lines = append(lines, join("  users", []string{
		units.Count(users.Users), orNone(users.Silent > 0, units.Count(users.Silent)+" silent"), orNone(s.Groups > 0, units.Plural(s.Groups, "group")),
		orNone(c.Handshaking > 0, units.Count(c.Handshaking)+" handshaking"),
		orNone(c.Max > 0, "limit "+units.Plural(c.Max, "connection"))}))
	lines = slices.Concat(lines, statsLogins(s.Logins), statsTLS(s), statsTee(s))
	lines = append(lines,
		windows("published", "", s.Published, units.Rate, ""),
		windows("delivered", "", s.Delivered, units.Rate, latency(s.Latency, wide)),
		windows("bytes out", "", s.BytesOut, units.ByteRate, ""),
		windows("received", "", s.Received, units.Rate, ""),
		windows("queued", units.Count(q.Messages), q.Level, column.Mean, orNone(q.OldestSeconds > 0, "oldest "+units.Seconds(q.OldestSeconds))),
	)
	if q.LateSeconds > 0 {
		lines = append(lines, join("  late", []string{units.Plural(q.Late, "connection"), "up to " + units.Seconds(round(q.LateSeconds)),
			orNone(q.LateRate >= 0.05, units.Rate(q.LateRate)), orNone(q.UnackedBytes > 0, units.Bytes(q.UnackedBytes)+" unacknowledged")}))
	}
	if q.Conns > 0 {
		lines = append(lines, join("  by connection", []string{
			units.Count(q.Conns) + " queued", orNone(q.OverSoft > 0, units.Count(q.OverSoft)+" over soft limit"),
			orNone(q.OverHard > 0, units.Count(q.OverHard)+" at hard limit"), units.Bytes(q.Bytes)}))
	}
	lines = append(lines, statsHandled(s.Service)...)
	lines = append(lines, statsService(s.Service)...)
	lines = append(lines, reasons("dropped", s.Dropped, s.DroppedBy)...)
	return append(lines, reasons("closed", s.Closed, s.ClosedBy)...)
}

// statsHandled shows the time from publish to handled, if any client measures it.
func statsHandled(s *pushdapi.Service) []string {
	if s == nil || s.Handled.S100 == 0 {
		return nil
	}
	return []string{windows("handled after", "", s.Handled, rttCell, receiptedShare(s)+" have receipts")}
}

// receiptedShare returns the share of the last 100 s of owed messages that the clients' receipts cover.
func receiptedShare(s *pushdapi.Service) string {
	return units.Percent(100 * s.Receipted.S100 / max(s.Owed.S100, s.Receipted.S100, 1e-9))
}

// statsService shows the messages that were lost or late, if there are any.
func statsService(s *pushdapi.Service) []string {
	if s == nil || s.Unserved == 0 && s.Untimely(100) < 0.0005 {
		return nil
	}
	share := func(of func(int) float64) pushdapi.Windows {
		return pushdapi.Windows{S1: 100 * of(1), S10: 100 * of(10), S100: 100 * of(100)}
	}
	unserved := orNone(s.Unserved > 0, units.Plural(s.Unserved, "user")+" unserved")
	return []string{
		windows("lost or late", "", share(s.Untimely), units.Percent, unserved),
		windows("lost", "", share(s.LostShare), units.Percent, ""),
	}
}

func latency(q pushdapi.Quantiles, wide bool) string {
	if q.P99 == 0 {
		return ""
	}
	return "p50 " + units.Seconds(q.P50) + " p99 " + units.Seconds(q.P99) + orNone(wide, " p99.9 "+units.Seconds(q.P999)+" max "+units.Seconds(q.Max))
}

// reasons are a rate and, below it, what it was made of since the start.
func reasons(label string, w pushdapi.Windows, by map[string]uint64) []string {
	lines := []string{windows(label, "", w, units.Rate, "")}
	if items := counts(by, " "); len(items) > 0 {
		lines = append(lines, "  since start    "+Fit(items, ", ", Columns-17))
	}
	return lines
}

// counts lists names with their counts, the largest first, without zeros.
func counts[T int64 | uint64](by map[string]T, sep string) []string {
	names := slices.SortedFunc(maps.Keys(by), func(a, b string) int {
		if by[a] != by[b] {
			return int(min(1, max(-1, int64(by[b])-int64(by[a]))))
		}
		return strings.Compare(a, b)
	})
	var items []string
	for _, n := range names {
		if by[n] != 0 {
			items = append(items, Safe(n)+sep+units.Count(by[n]))
		}
	}
	return items
}

func statsProcess(s *pushdapi.Stats) []string {
	p, m := &s.Process, &s.Memory
	fds := orNone(p.FDs > 0, "fds "+units.Count(p.FDs)+orNone(p.FDMax > 0, " of "+units.Count(p.FDMax)))
	return slices.Concat(
		flow("cpu "+units.Percent(p.CPUPercent), []string{
			"gc " + orNone(p.GCHeld, "deferred ") + units.Percent(p.GCPercent10) + orNone(p.GCPauseP99 > 0, " pause p99 "+units.Seconds(p.GCPauseP99)),
			orNone(p.SchedP99 > 0, "sched p99 "+units.Seconds(p.SchedP99)),
			orNone(p.StandstillMax > 0, "stalled "+units.Percent(p.StandstillPercent)+", up to "+units.Seconds(p.StandstillMax)), "over 10 s"}),
		flow("memory "+units.Bytes(first(m.PSSBytes, m.RSSBytes)), []string{
			orNone(m.PerConnBytes > 0, units.Bytes(m.PerConnBytes)+"/connection"), "heap " + units.Bytes(m.HeapBytes),
			"slab " + units.Bytes(m.SlabBytes), "messages " + part(m.MessageBytes, m.MessageBytesMax)}),
		flow(fds, []string{"listen drops " + units.Count(p.ListenOverflows), "goroutines " + units.Count(p.Goroutines),
			orNone(p.LogLinesLost > 0, "log lines lost "+units.Count(p.LogLinesLost))}),
	)
}

func statsTotals(s *pushdapi.Stats) []string {
	t := &s.Totals
	text := strings.Join([]string{
		"accepted " + units.Count(t.Accepted), "published " + units.Count(t.Published), "absent " + units.Count(t.Absent),
		"kept " + units.Count(t.Kept), "delivered " + units.Count(t.Delivered), "out " + units.Bytes(t.BytesOut),
		"received " + units.Count(t.Received), "pings " + units.Count(t.Pings), "writes " + units.Count(t.Writes),
		"blocked writes " + units.Count(t.WouldWait), "uplink unhandled " + units.Count(t.UplinkNo),
		"cpu user " + units.Seconds(s.Process.CPUUserSeconds) + " sys " + units.Seconds(s.Process.CPUSystemSeconds) + " gc " + units.Percent(s.Process.GCPercent),
		"voluntary switches " + units.Count(s.Process.VoluntarySwitch)}, ", ")
	return append([]string{"since start"}, Block(text, "  ")...)
}

// statsLoops is one line, the worst loop named, or in the wide form a table.
func statsLoops(s *pushdapi.Stats, wide bool, st Style) []string {
	if len(s.Loops) == 0 {
		return nil
	}
	if !wide {
		worst := slices.MaxFunc(s.Loops, func(a, b pushdapi.Loop) int { return sign(a.TurnP99 - b.TurnP99) })
		inbox := int64(0)
		for _, l := range s.Loops {
			inbox += l.Inbox
		}
		return flow(units.Plural(int64(len(s.Loops)), "loop"), []string{
			fmt.Sprintf("iteration p99 %s (loop %d)", units.Seconds(worst.TurnP99), worst.Loop), "loop queue " + units.Count(inbox)})
	}
	g := Grid{Columns: []Column{{Head: "LOOP"}, {Head: "CONNS", Right: true}, {Head: "OUT/s", Right: true},
		{Head: "QUEUED", Right: true}, {Head: "LOOP QUEUE", Right: true}, {Head: "ITERATION P99", Right: true}}}
	for _, l := range s.Loops {
		g.Rows = append(g.Rows, []Text{{S: strconv.Itoa(l.Loop)}, {S: units.Count(l.Conns)}, {S: units.Figure(l.Delivered.S10)},
			{S: units.Count(l.Queued)}, {S: units.Count(l.Inbox)}, {S: units.Cell(l.TurnP99)}})
	}
	return g.Lines(st.Columns(false), st)
}

// join puts a label of the left column before the items that are not empty.
func join(label string, items []string) string {
	items = slices.DeleteFunc(items, func(s string) bool { return s == "" })
	return Pad(label, statsLabel+2, false) + Fit(items, ", ", Columns-statsLabel-2)
}

// part writes a share of a whole: 2.1 of 268 MB, 12 KB of 268 MB.
func part(n, of int64) string {
	a, b := units.Bytes(n), units.Bytes(of)
	if of == 0 {
		return a
	}
	num, unit, _ := strings.Cut(a, " ")
	if strings.HasSuffix(b, " "+unit) {
		a = num
	}
	return a + " of " + b
}

func orNone(show bool, s string) string {
	if show {
		return s
	}
	return ""
}

func first(vs ...int64) int64 {
	for _, v := range vs {
		if v != 0 {
			return v
		}
	}
	return 0
}

func name(node string) string {
	if node == "" {
		return "node"
	}
	return node
}

func sign(d float64) int {
	switch {
	case d < 0:
		return -1
	case d > 0:
		return 1
	}
	return 0
}
