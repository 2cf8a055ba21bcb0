//go:build linux

package outside

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/outside/sockets"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// peersMax limits the connections of one peer that why explains.
const peersMax = 32

const unseen = "Not visible from outside: queues inside the server, messages that it drops or delays before writing, and buffers in the client or a proxy."

// whyDoc is the output of why. With a peer, the verdict covers that peer's connections only.
type whyDoc struct {
	summary
	why.Reason
	Sentence        string      `json:"sentence"`
	Held            []why.Group `json:"held"`
	Closed          uint64      `json:"closed"` // connections that closed while they were watched
	CPUSeconds      float64     `json:"cpu_seconds"`
	RunQueueSeconds float64     `json:"run_queue_seconds"`
	// Explained has the worst connection of each group, or the connections of the peer.
	Explained []explained `json:"explained"`
	Omitted   int         `json:"omitted,omitempty"` // further connections of the peer
	Unseen    string      `json:"unseen"`
}

// explained is one connection with its verdict.
type explained struct {
	Peer   string `json:"peer"`
	Local  string `json:"local"`
	PID    int    `json:"pid,omitempty"` // of the process that holds the socket
	Closed bool   `json:"closed,omitempty"`
	why.Verdict
	Seen  why.Outside `json:"seen"`
	inode uint32
}

// whyRow is a connection in the formats ndjson and csv.
type whyRow struct {
	Peer string `json:"peer"`
	why.Reason
	Held     float64 `json:"held"`
	Sentence string  `json:"sentence"`
}

// Why is "pushctl why" for the selected server, which it watches for d.
func Why(o *app.Options, c *cli.Context, d time.Duration) error {
	sel, err := selector(c)
	if err != nil {
		return err
	}
	peer, err := parsePeer(c.Args().First())
	if err != nil {
		return err
	}
	obs, err := observe(sel, forever)
	if err != nil {
		return err
	}
	defer obs.server.Close()
	before, waited := obs.state.Processes, sockets.RunQueueSeconds(obs.state.Processes)
	if err := obs.watch(c.Context, d); err != nil {
		return err
	}
	doc := obs.explain(obs.summary(), peer)
	if peer.IsValid() && len(doc.Explained) == 0 {
		return app.Advise(fmt.Errorf("%s has no connection from %s", table.Safe(doc.Server), c.Args().First()),
			"  list connections   pushctl top "+again(sel)+" --by rtt")
	}
	doc.CPUSeconds, doc.RunQueueSeconds = cpuSince(before, obs.state.Processes), max(0, sockets.RunQueueSeconds(obs.state.Processes)-waited)
	if len(doc.Explained) > 0 {
		owners, err := obs.server.Owners()
		if err != nil {
			return err
		}
		for i := range doc.Explained {
			e := &doc.Explained[i]
			e.PID = owners[e.inode]
			e.Try = e.hints(again(sel), cmp.Or(e.PID, doc.PID))
		}
	}
	view := &app.View{Docs: []any{doc}, Lines: func() []string { return doc.lines(peer.IsValid(), o.Wide(), o.Style) }}
	for _, e := range doc.Explained {
		view.Rows = append(view.Rows, whyRow{e.Peer, why.Reason{Kind: e.Kind, Cause: e.Cause}, e.Held, e.Sentence})
	}
	if view.Rows == nil {
		view.Rows = []any{whyRow{Reason: doc.Reason, Sentence: doc.Sentence}}
	}
	return o.Print(view)
}

// parsePeer reads ADDRESS or ADDRESS:PORT. Port 0 stands for any port.
func parsePeer(text string) (netip.AddrPort, error) {
	if text == "" {
		return netip.AddrPort{}, nil
	}
	peer, err := netip.ParseAddrPort(text)
	if err != nil {
		ip, err := netip.ParseAddr(text)
		if err != nil {
			return peer, app.Usagef("%q is not a peer address: expected a client's IP address, with or without a port; user names need a pushd node", text)
		}
		peer = netip.AddrPortFrom(ip, 0)
	}
	return netip.AddrPortFrom(peer.Addr().Unmap().WithZone(""), peer.Port()), nil
}

func cpuSince(before, after []sockets.Process) (seconds float64) {
	for _, p := range after {
		if i := slices.IndexFunc(before, func(b sockets.Process) bool { return b.PID == p.PID }); i >= 0 {
			seconds += max(0, p.CPUSeconds-before[i].CPUSeconds)
		}
	}
	return seconds
}

// explain judges all connections, or the connections of a peer if it is valid.
func (t *tracker) explain(s summary, peer netip.AddrPort) *whyDoc {
	doc := &whyDoc{summary: s, Closed: t.totals.closed, Held: []why.Group{}, Explained: []explained{}, Unseen: unseen}
	all := why.OutsideServer{Processes: s.Processes, Stopped: len(s.Stopped)}
	var candidates []ranked
	consider := func(c *conn) {
		if peer.IsValid() && (c.Peer.Addr().Unmap() != peer.Addr() || peer.Port() != 0 && c.Peer.Port() != peer.Port()) {
			return
		}
		all.Connections++
		if peer.IsValid() || c.heldBy(t).Kind != why.Healthy {
			candidates = append(candidates, ranked{c, c.score(t, topQuery{by: "wait"})})
		}
	}
	for _, c := range t.conns {
		consider(c)
	}
	for _, c := range t.closed {
		consider(c)
	}
	for _, c := range worst(candidates, len(candidates)) {
		reason := c.heldBy(t)
		i := slices.IndexFunc(doc.Held, func(g why.Group) bool { return g.Reason == reason })
		switch {
		case i >= 0:
			doc.Held[i].Connections++
		case reason.Kind != why.Healthy:
			doc.Held = append(doc.Held, why.Group{Reason: reason, Connections: 1})
		}
		switch {
		case peer.IsValid() && len(doc.Explained) == peersMax:
			doc.Omitted++
		case peer.IsValid() || i < 0:
			e := explained{Peer: unmap(c.Peer).String(), Local: unmap(c.Local).String(), Closed: c.sample != t.sample, Seen: c.evidence(t), inode: c.Inode}
			e.Verdict = e.Seen.Judge()
			doc.Explained = append(doc.Explained, e)
		}
	}
	if all.Held = doc.Held; !peer.IsValid() {
		all.Segments, all.Lost = t.totals.segments, grown(t.totals.resent, t.totals.needless)
	}
	doc.Reason, doc.Sentence = all.Judge()
	return doc
}

func (e *explained) hints(selected string, pid int) []pushdapi.Hint {
	hint := func(what, format string, args ...any) []pushdapi.Hint {
		return []pushdapi.Hint{{What: what, Command: fmt.Sprintf(format, args...)}}
	}
	switch {
	case e.Kind == why.Healthy:
		return nil
	case e.Kind == why.Unsure:
		return hint("watch for longer", "pushctl why %s %s --for 20s", selected, app.Quoted(e.Peer))
	case e.Kind == why.Client:
		return hint("list slow connections", "pushctl top %s", selected)
	case e.Kind == why.Network:
		return hint("compare round trips", "pushctl top %s --by rtt", selected)
	case e.Cause == why.Stopped:
		return hint("resume the process", "kill -CONT %d", pid)
	case e.Cause == why.Buffer:
		return hint("see the buffer limits", "sysctl net.ipv4.tcp_wmem net.core.wmem_max")
	case e.Cause == why.NotAccepting:
		return hint("check its open files", "prlimit --nofile --pid %d", pid)
	}
	return hint("see its threads", "top -H -p %d", pid)
}

func (d *whyDoc) lines(onePeer, wide bool, st table.Style) []string {
	title := fmt.Sprintf("%s, process %d, watched %s; from the kernel's sockets", table.Safe(d.Server), d.PID, units.Seconds(math.Round(d.OverSeconds*10)/10))
	lines := []string{st.Apply(table.Strong, title)}
	for _, note := range d.notes() {
		lines = append(lines, st.Apply(table.Warn, note))
	}
	if !onePeer {
		lines = append(lines, "")
		for _, l := range table.Block(d.Sentence, "") {
			lines = append(lines, st.Apply(table.Strong, l))
		}
	}
	for i := range d.Explained {
		e := &d.Explained[i]
		title := e.Peer + " → " + e.Local
		if e.PID != 0 && d.Processes > 1 {
			title += fmt.Sprintf(", process %d", e.PID)
		}
		if e.Closed {
			title += ", now closed"
		}
		lines = append(append(lines, ""), table.Verdict(title, &e.Verdict, wide, st)...)
	}
	if d.Omitted > 0 {
		lines = append(lines, "", fmt.Sprintf("and %s; add a port to select a connection", units.Plural(d.Omitted, "more connection")))
	}
	usage := fmt.Sprintf("The server used %s of a core and waited %s for a CPU; %s closed.",
		units.Percent(100*d.CPUSeconds/d.OverSeconds), units.Seconds(d.RunQueueSeconds), units.Plural(d.Closed, "connection"))
	lines = append(append(lines, ""), table.Block(usage, "")...)
	for _, l := range table.Block(d.Unseen, "") {
		lines = append(lines, st.Apply(table.Faint, l))
	}
	return lines
}
