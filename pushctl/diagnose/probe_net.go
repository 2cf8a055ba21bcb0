//go:build linux

package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/probe"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// netTop is how many connections and peers a screen shows, netUsers how many
// connections of a node are asked for their names.
const (
	netTop   = 20
	netUsers = 20
)

func probeNetCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "net", Usage: "show refused connections, packet loss and unread data",
		UsageText: "pushctl probe net --pid N [--interval TIME] [--top N] [--peer ADDR:PORT]",
		Description: `This probe shows retransmitted segments and connections that were rejected because a listen queue was full. It also lists the connections that are blocked by the peer's receive window, starting with the worst. All counts begin when the probe starts, even for older connections. The probe works on any process, in any network namespace.

The WINDOW column shows the share of time in which the peer's receive window blocked sending. The NOW column shows the current state of the connection. The state "full" means that data is waiting for space in the window, and "shut" means that the window is zero. The state "no answer" means that retransmissions are not acknowledged, and "closed" means that the connection has ended.

  pushctl probe net --node gw-2
  pushctl probe net --pid 4711 --interval 1s --for 1m
  pushctl probe net --pid 4711 --peer 203.0.113.7:51234 -o json`,
		Flags: probeFlags(false,
			&cli.DurationFlag{Name: "interval", Aliases: []string{"i"}, Usage: "print intermediate results at intervals of `TIME`"},
			&cli.IntFlag{Name: "top", Value: netTop, Usage: "show `N` connections and peers (default: 20)"},
			&cli.StringSliceFlag{Name: "peer", Usage: "show only the connection with `ADDR:PORT`, even if it is healthy; repeatable"},
		),
		Action: func(c *cli.Context) error {
			o, err := netFlags(c)
			if err != nil {
				return err
			}
			p, err := newProbing(e, c, findGoOrAny)
			if err != nil {
				return err
			}
			return p.follow(c, func() error {
				o.Options = p.how
				return p.net(c, o)
			})
		},
	}
}

// findGoOrAny looks at a Go program, whose API can be found, or at any other.
func findGoOrAny(pid int) (*probe.Target, error) {
	if t, err := probe.Find(pid); err == nil {
		return t, nil
	}
	return probe.FindAny(pid)
}

// netFlags reads the flags that only this probe has.
func netFlags(c *cli.Context) (probe.NetOptions, error) {
	var o probe.NetOptions
	for _, text := range app.Several(c, "peer") {
		a, err := netip.ParseAddrPort(text)
		if err != nil {
			return o, app.Usagef("--peer %s: expected an address with a port, such as 203.0.113.7:51234 or [2001:db8::7]:51234", text)
		}
		o.Peers = append(o.Peers, a)
	}
	return o, nil
}

func (p *probing) net(c *cli.Context, o probe.NetOptions) error {
	show := p.Printer()
	look := func(r *probe.NetReport) *app.View {
		return &app.View{Docs: []any{r}, Rows: app.Anys(r.Connections), Lines: func() []string { return netLines(r, p.top, p.Wide(), p.Style) }}
	}
	live, end := p.live(show)
	if o.Interval > 0 {
		o.Look = func(r *probe.NetReport) { live(look(r)) }
	}
	r, err := p.source().Net(c.Context, o)
	if err = cmp.Or(err, end()); err != nil {
		return err
	}
	p.nameUsers(c, r)
	return show(look(r))
}

// nameUsers asks a node what it calls the connections that wait the longest,
// which those are that something is wrong with. It is a favour: without an
// answer addresses must do.
func (p *probing) nameUsers(c *cli.Context, r *probe.NetReport) {
	if len(r.Connections) == 0 {
		return
	}
	node := p.node
	if node == nil {
		var err error
		if node, err = p.findAPI(c.Context); err != nil || node == nil {
			return
		}
		defer node.Close()
	}
	top, err := node.Top(c.Context, pushdapi.TopQuery{By: "wait", N: netUsers})
	if err != nil {
		return
	}
	known := map[string]*pushdapi.Conn{}
	for _, row := range top.Rows {
		if conn, err := node.Conn(c.Context, row.Conn); err == nil {
			known[conn.Peer] = conn
		}
	}
	for i := range r.Connections {
		n := &r.Connections[i]
		if conn := known[n.Peer.String()]; conn != nil {
			n.Conn, n.User = conn.Conn, strings.Join(conn.Users, ",")
		}
	}
}

// netLines is the screen of a report.
func netLines(r *probe.NetReport, top int, wide bool, st table.Style) []string {
	lines := append([]string{runLine(&r.Run, units.Plural(int64(r.Totals.Open), "connection"))}, endLines(&r.Run)...)
	if len(r.Listeners) > 0 {
		lines = append(append(lines, ""), listenerLines(r.Listeners, wide, st)...)
	}
	if len(r.Peers) > 0 {
		lines = append(append(lines, ""), peerLines(r.Peers, top, st)...)
	}
	if len(r.Connections) > 0 {
		lines = append(append(lines, ""), connLines(r.Connections, top, wide, st)...)
		if n := len(r.Connections) + r.Totals.NotListed - top; n > 0 {
			lines = append(lines, fmt.Sprintf("and %s: --top %d shows them", units.Plural(int64(n), "more connection"), min(len(r.Connections), top+n)))
		}
	}
	lines = append(append(lines, ""), netTotals(&r.Totals)...)
	return append(lines, findingLines(r.Findings)...)
}

func listenerLines(ls []probe.Listener, wide bool, st table.Style) []string {
	right := func(head string) table.Column { return table.Column{Head: head, Right: true} }
	g := &table.Grid{Columns: []table.Column{{Head: "LISTENER", Key: true}, right("SOCKETS"), right("WAITING"), right("PEAK"), right("MAX"), right("REJECTED")}}
	for _, l := range ls {
		mark := table.Plain
		if l.Drops > 0 {
			mark = table.Bad
		}
		g.Rows = append(g.Rows, []table.Text{{S: l.Local.String()}, {S: units.Count(l.Sockets)}, {S: units.Count(l.Backlog)}, {S: units.Count(l.Peak)},
			{S: units.Count(l.BacklogMax)}, {S: units.Count(l.Drops), Mark: mark}})
		if wide && len(l.Parts) > 1 {
			for _, s := range l.Parts {
				g.Rows = append(g.Rows, []table.Text{{S: fmt.Sprintf("  socket %d", s.Inode)}, {}, {S: units.Count(s.Backlog)}, {S: units.Count(s.Peak)}, {}, {S: units.Count(s.Dropped)}})
			}
		}
	}
	return g.Lines(st.Columns(wide), st)
}

func peerLines(ps []probe.NetPeer, top int, st table.Style) []string {
	g := &table.Grid{Columns: []table.Column{{Head: "PEER", Key: true}, {Head: "RETRANSMITS", Right: true}, {Head: "RESETS", Right: true}}}
	for _, p := range ps[:min(top, len(ps))] {
		g.Rows = append(g.Rows, []table.Text{{S: p.Addr.String()}, {S: units.Count(p.Retransmits)}, {S: units.Count(p.Resets)}})
	}
	lines := g.Lines(st.Columns(false), st)
	if n := len(ps) - top; n > 0 {
		lines = append(lines, fmt.Sprintf("and %s", units.Plural(int64(n), "more peer")))
	}
	return lines
}

func connLines(cs []probe.NetConn, top int, wide bool, st table.Style) []string {
	right := func(head string) table.Column { return table.Column{Head: head, Right: true} }
	only := func(c table.Column) table.Column { c.Wide = true; return c }
	g := &table.Grid{Columns: []table.Column{{Head: "CONNECTION", Key: true}, {Head: "USER", Flex: true, Spare: true}, right("UNSENT"), right("UNACKED"), right("RTT"), right("RETRANS"),
		right("WINDOW"), {Head: "NOW"}, only(right("PROBES")), only(right("OVER")), only(right("ACKED")), only(right("UNREAD")), only(right("SNDBUF")), only(right("BUSY")), only(right("CWND")), only(table.Column{Head: "LOCAL"}), only(table.Column{Head: "CONN"})}}
	for i := range cs[:min(top, len(cs))] {
		c := &cs[i]
		now, mark := netNow(c)
		share := func(v float64) table.Text { return table.Text{S: units.Percent(100 * v)} }
		g.Rows = append(g.Rows, []table.Text{{S: c.Peer.String()}, {S: table.Safe(c.User)}, {S: units.Bytes(c.Unsent)}, {S: units.Bytes(c.Unacked)}, {S: rtt(c.RTT)}, {S: sentAgain(c)},
			share(c.WindowLimited), {S: now, Mark: mark}, {S: units.Count(c.Probes)}, {S: units.Cell(c.Seconds)}, {S: units.Bytes(c.Acked)}, {S: units.Bytes(c.Unread)}, share(c.BufferLimited), share(c.Busy),
			{S: units.Count(c.Cwnd)}, {S: c.Local.String()}, {S: table.Safe(c.Conn)}})
	}
	return g.Lines(st.Columns(wide), st)
}

// netNow is how a connection stood at the last look.
func netNow(c *probe.NetConn) (string, table.Mark) {
	switch {
	case !c.Open:
		return "closed", table.Faint
	case c.Window == 0 && c.Unsent > 0:
		return "shut", table.Bad
	case c.Stalled():
		return "full", table.Bad
	case c.Backoff > 0:
		return "no answer", table.Bad
	}
	return "", table.Plain
}

func rtt(s float64) string {
	if s == 0 {
		return units.Dash
	}
	return units.Cell(s)
}

// sentAgain is how much was sent again, and how large a part that is.
func sentAgain(c *probe.NetConn) string {
	if c.Retransmits == 0 {
		return "0"
	}
	return fmt.Sprintf("%s %s", units.Count(c.Retransmits), strings.ReplaceAll(units.Percent(100*c.Loss()), " ", ""))
}

// netTotals are the sums in a line or two.
func netTotals(t *probe.NetTotals) []string {
	parts := []string{
		fmt.Sprintf("%s sent", units.Plural(int64(t.Segments), "segment")), fmt.Sprintf("%s retransmitted", units.Count(t.Retransmits)), fmt.Sprintf("%s received", units.Plural(int64(t.Resets), "reset")),
		fmt.Sprintf("%s unsent", units.Bytes(t.Unsent)), fmt.Sprintf("%s unacknowledged", units.Bytes(t.Unacked)), fmt.Sprintf("%s of %s blocked by the receive window", units.Count(t.Stalled), units.Count(t.Open)),
	}
	return table.Wrap(strings.Join(parts, ", "), "", table.Columns)
}

// findingLines say what is wrong, and what to do about each.
func findingLines(fs []probe.NetFinding) []string {
	if len(fs) == 0 {
		return []string{"No problems found: connections are accepted and data is delivered."}
	}
	var lines []string
	for _, f := range fs {
		lines = append(append(lines, ""), table.Wrap(table.Safe(f.What), "", table.Columns)...)
		for _, d := range f.Do {
			lines = append(lines, table.Block(table.Safe(d), "  ")...)
		}
	}
	return lines
}
