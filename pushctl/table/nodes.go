package table

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Nodes renders the nodes of a fleet, the worst first.
func Nodes(ns []keeperapi.NodeInfo, now time.Time, wide bool, st Style) []string {
	if len(ns) == 0 {
		return []string{"no node is registered: start pushd with --keeper ADDR"}
	}
	sorted := slices.Clone(ns)
	slices.SortStableFunc(sorted, func(a, b keeperapi.NodeInfo) int { return rankNode(&b) - rankNode(&a) })
	spare := func(head string) Column { return Column{Head: head, Right: true, Spare: true} }
	g := &Grid{Columns: []Column{{Head: "NODE", Key: true}, {Head: "STATE"}, {Head: "VERSION", Flex: true}, {Head: "KNOBS"},
		spare("CONNS"), spare("PUBLISHED"), spare("QUEUED"), spare("DROPS"), spare("CPU"),
		{Head: "LABELS", Wide: true}, {Head: "ADDRESS", Wide: true}, {Head: "SCHEMA", Wide: true}, {Head: "JOINED", Wide: true}}}
	const hostColumn = 2
	joined := slices.ContainsFunc(ns, func(n keeperapi.NodeInfo) bool { return n.HostState != "" })
	if joined {
		g.Columns = slices.Insert(g.Columns, hostColumn, Column{Head: "HOST"})
	}
	for i := range sorted {
		cells := nodeCells(&sorted[i], now)
		if joined {
			cells = slices.Insert(cells, hostColumn, Text{S: Safe(or(string(sorted[i].HostState)))})
		}
		g.Rows = append(g.Rows, cells)
	}
	return append(g.Lines(st.Columns(wide), st), nodesFoot(sorted)...)
}

// rankNode orders nodes by how much somebody should look at them.
func rankNode(n *keeperapi.NodeInfo) int {
	switch {
	case n.DeadForMS > 0:
		return 3
	case n.Knobs.Nacked > n.Knobs.Applied:
		return 2
	case n.Health == keeperapi.HealthStopped:
		return -1
	case !n.Current:
		return 1
	}
	return 0
}

func nodeCells(n *keeperapi.NodeInfo, now time.Time) []Text {
	load := func(name string, f func(float64) string) Text {
		if v, ok := n.Load[name]; ok && n.DeadForMS == 0 {
			return Text{S: f(v)}
		}
		return Text{S: units.Dash}
	}
	state, mark := NodeState(n, now)
	knobs, knobMark := nodeKnobs(n)
	return []Text{{S: Safe(n.ID)}, {state, mark}, {S: Safe(or(n.Version))}, {knobs, knobMark},
		load("conns", func(v float64) string { return units.Count(int64(v)) }), load("published.10s", units.Rate), load("queued", column.Mean),
		load("drops.10s", units.Rate), load("cpu", units.Percent), {S: labels(n.Labels)}, {S: Safe(or(n.Address))},
		{S: Safe(or(n.Schema[:min(8, len(n.Schema))]))}, {S: ago(n.Joined, now)}}
}

// NodeState says whether a node is alive, or for how long it has been dead.
func NodeState(n *keeperapi.NodeInfo, now time.Time) (string, Mark) {
	switch {
	case n.DeadForMS > 0:
		return "dead " + units.Cell(round(float64(n.DeadForMS)/1000)), Bad
	case n.Health == keeperapi.HealthStopped:
		return "stopped " + units.Cell(round(max(0, now.Sub(n.Seen.Go()).Seconds()))), Plain
	case n.Health != "" && n.Health != "serving":
		return Safe(n.Health), Warn
	}
	return "alive", Good
}

// nodeKnobs says how far a node is with the knobs.
func nodeKnobs(n *keeperapi.NodeInfo) (string, Mark) {
	if n.Health == keeperapi.HealthStopped {
		return units.Dash, Plain
	}
	if n.Knobs.Applied == 0 && n.Current { // nothing has been set yet
		return "current", Plain
	}
	at := Rev(n.Knobs.Applied)
	switch {
	case n.DeadForMS > 0:
		return at, Plain
	case n.Knobs.Nacked > n.Knobs.Applied:
		return at + ", refused " + Rev(n.Knobs.Nacked), Bad
	case len(n.Drift) > 0:
		return at + ", " + units.Count(len(n.Drift)) + " differ", Warn
	case !n.Current:
		return at + ", behind", Warn
	}
	return at + " current", Plain
}

func labels(m map[string]string) string {
	var items []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		items = append(items, Safe(k+"="+m[k]))
	}
	return or(strings.Join(items, " "))
}

// nodesFoot counts, and says what to do next.
func nodesFoot(ns []keeperapi.NodeInfo) []string {
	dead, current, stopped := 0, 0, 0
	var lines []string
	for i := range ns {
		n := &ns[i]
		switch {
		case n.DeadForMS > 0:
			dead++
		case n.Health == keeperapi.HealthStopped:
			stopped++
		case n.Current:
			current++
		}
		if n.DeadForMS == 0 && n.Knobs.Nacked > n.Knobs.Applied && len(lines) < 3 {
			lines = append(lines, Block(Safe(n.ID)+" refused "+Rev(n.Knobs.Nacked)+": "+Safe(or(n.Knobs.Reason)), "")...)
		}
	}
	alive := len(ns) - dead - stopped
	s := units.Plural(int64(len(ns)), "node") + ", " + units.Count(alive) + " alive, " + units.Count(current) + " with the current knobs"
	foot := append([]string{"", s + orNone(dead > 0, ", "+units.Count(dead)+" dead") + orNone(stopped > 0, ", "+units.Count(stopped)+" stopped")}, lines...)
	if current < alive {
		foot = append(foot, "show the differences: pushctl knob drift")
	}
	if i := slices.IndexFunc(ns, func(n keeperapi.NodeInfo) bool { return n.DeadForMS > 0 && n.HostState != keeperapi.HostGateway }); i >= 0 {
		foot = append(foot, "if "+Safe(ns[i].ID)+" will not return: pushctl nodes remove "+Safe(ns[i].ID))
		if ns[i].HostState == "" {
			foot = append(foot, "only take a dead node off this list: pushctl nodes forget NAME")
		}
	}
	return foot
}

// Node explains one node.
func Node(n *keeperapi.NodeInfo, now time.Time, st Style) []string {
	state, _ := NodeState(n, now)
	if n.DeadForMS > 0 {
		state = "dead for " + units.Seconds(round(float64(n.DeadForMS)/1000))
	}
	knobs, _ := nodeKnobs(n)
	lines := side(Safe(n.ID), state+"  pushd "+Cut(Safe(or(n.Version)), 30)+"  knobs "+knobs, st)
	add := func(word, text string) { lines = append(lines, hang("  "+word, text, 13)...) }
	if n.HostState != "" {
		add("host", Safe(string(n.HostState)))
	}
	add("address", Safe(or(n.Address)))
	add("labels", labels(n.Labels))
	add("joined", ago(n.Joined, now)+", last seen "+ago(n.Seen, now))
	add("schema", Safe(or(n.Schema)))
	var items []string
	for _, k := range slices.Sorted(maps.Keys(n.Load)) {
		items = append(items, fmt.Sprintf("%s %s", Safe(k), units.Figure(n.Load[k])))
	}
	add("load", or(strings.Join(items, ", ")))
	if n.Knobs.Nacked > n.Knobs.Applied {
		lines = append(lines, Block("refused "+Rev(n.Knobs.Nacked)+": "+Safe(or(n.Knobs.Reason)), "  ")...)
	}
	if len(n.Drift) > 0 {
		lines = append(append(lines, ""), Drifts(n.Drift, false, st)...)
	}
	return lines
}
