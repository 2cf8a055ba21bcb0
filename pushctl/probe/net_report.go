package probe

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// NetOptions are those of a probe of TCP. The socket of a connection is looked
// at every Interval, or every second if that is 0, and once at the end.
type NetOptions struct {
	Options
	// Peers limits the probe to the connections with these other ends, at most
	// NetPeersMax, and then reports them also when they are well; nil for all
	// connections of the process, of which only those are reported that
	// something is wrong with.
	Peers []netip.AddrPort
	Look  func(*NetReport) // told what was seen so far, every Interval; may be nil
}

// NetPeersMax bounds NetOptions.Peers.
const NetPeersMax = 1024

// NetConnsMax is how many connections a report keeps: the worst.
const NetConnsMax = 4096

// NetReport is what a probe of TCP saw of one process.
type NetReport struct {
	Run
	Listeners   []Listener   `json:"listeners"`   // most drops first
	Connections []NetConn    `json:"connections"` // the worst first, at most NetConnsMax
	Peers       []NetPeer    `json:"peers"`       // most retransmits first
	Totals      NetTotals    `json:"totals"`
	Findings    []NetFinding `json:"findings"` // what is wrong, the first thing first; none if all is well
}

// NetFinding is one thing that is wrong.
type NetFinding struct {
	Cause NetCause `json:"cause"`
	What  string   `json:"what"` // in a sentence
	Do    []string `json:"do"`   // about it, most useful first
}

// NetCause is who keeps data from getting out.
type NetCause string

// The causes.
const (
	NetListener NetCause = "listener" // connections are turned away
	NetWindow   NetCause = "window"   // clients do not read fast enough
	NetLoss     NetCause = "loss"     // the network loses
	NetUnread   NetCause = "unread"   // the process itself does not read
)

// NetTotals add up all connections of the process.
type NetTotals struct {
	Open        int    `json:"open"`          // connections at the last look
	Unwell      int    `json:"unwell"`        // of these: held back, sent again, or left unread since the probe began
	Stalled     int    `json:"stalled"`       // of these: data waits now that the peer's window does not let go
	Limited     int    `json:"limited"`       // listed ones whose peer held them back for WindowLimitedMin of the time or more
	Unsent      uint64 `json:"unsent_bytes"`  // at the last look, written by the process and still in the kernel
	Unacked     uint64 `json:"unacked_bytes"` // at the last look
	Segments    uint64 `json:"segments"`      // with data, sent during the run by connections open at the last look
	Retransmits uint64 `json:"retransmits"`   // segments sent again during the run, by all connections
	Resets      uint64 `json:"resets"`        // received during the run
	Drops       uint64 `json:"listen_drops"`  // during the run, by all listeners
	NotListed   int    `json:"not_listed"`    // unwell ones beyond NetConnsMax
}

// Listener is one address that a process listens at. With SO_REUSEPORT it has
// a socket for each loop.
type Listener struct {
	Local      netip.AddrPort `json:"local"`
	Sockets    int            `json:"sockets"`
	Backlog    uint32         `json:"backlog"`     // connections that wait to be accepted, at the end
	Peak       uint32         `json:"peak"`        // the most that a look saw waiting at one socket
	BacklogMax uint32         `json:"backlog_max"` // that may wait at one socket
	Drops      uint64         `json:"drops"`       // connections turned away during the run: at most what all of this network turned away
	Dropped    uint64         `json:"dropped"`     // packets dropped at the sockets, also those of connections that broke off
	Parts      []ListenSocket `json:"parts"`       // the sockets, most drops first
}

// ListenSocket is one socket of a listener.
type ListenSocket struct {
	Inode   uint64 `json:"inode"`
	Backlog uint32 `json:"backlog"`
	Peak    uint32 `json:"peak"`
	Dropped uint64 `json:"dropped"`
}

// NetPeer is the events of all connections with one address.
type NetPeer struct {
	Addr        netip.Addr `json:"addr"`
	Retransmits uint64     `json:"retransmits"`
	Resets      uint64     `json:"resets"` // received
}

// NetConn is one TCP connection: how it stood at the last look, and what
// happened since the probe began or, if it is younger, since it was opened.
type NetConn struct {
	Local netip.AddrPort `json:"local"`
	Peer  netip.AddrPort `json:"peer"`
	Inode uint64         `json:"inode"` // of the socket, as in /proc/PID/fd
	Open  bool           `json:"open"`  // at the end; a closed one stands as it was last seen
	// Conn and User are what a node calls it, where somebody asked it.
	Conn string `json:"conn,omitempty"`
	User string `json:"user,omitempty"`

	Unsent  uint32  `json:"unsent_bytes"`  // written by the process, not sent yet
	Unacked uint32  `json:"unacked_bytes"` // sent, not acknowledged
	Unread  uint32  `json:"unread_bytes"`  // received, not read by the process
	Window  uint32  `json:"window_bytes"`  // that the peer allows beyond what it acknowledged
	Cwnd    uint32  `json:"cwnd_segments"` // that the network is believed to carry
	MSS     uint32  `json:"mss_bytes"`
	Probes  uint8   `json:"probes"`      // to a closed window, without an answer yet
	RTT     float64 `json:"rtt_seconds"` // smoothed; 0 if nothing was measured
	RTTVar  float64 `json:"rttvar_seconds"`
	Backoff uint8   `json:"backoff"` // how often the time until it sends again was doubled

	Seconds     float64 `json:"seconds"`     // over which the following counts
	Segments    uint32  `json:"segments"`    // with data, sent
	Acked       uint64  `json:"acked_bytes"` // by the peer
	Retransmits uint32  `json:"retransmits"`
	// Shares of that time, 0 to 1, by the kernel's own clocks.
	Busy          float64 `json:"busy"`           // there was something to send or to be acknowledged
	WindowLimited float64 `json:"window_limited"` // the peer's window kept it from sending
	BufferLimited float64 `json:"sndbuf_limited"` // the process's send buffer was too small for the path
	Looks         int     `json:"looks"`          // that saw it
	StalledLooks  int     `json:"stalled_looks"`  // of these, data waited while the window was closed
}

// Stalled says whether data waits that the peer's window does not let go.
func (c *NetConn) Stalled() bool { return c.Unsent > 0 && c.Unacked+c.MSS > c.Window }

// WindowLimitedMin is the share of time from which a peer counts as what holds
// its connection back.
const WindowLimitedMin = 0.1

// unreadMin is how much a process must leave unread before it counts as slow,
// in bytes; as in bpf/net.bpf.c.
const unreadMin = 64 << 10

// well says that nothing holds a connection back.
func (c *NetConn) well() bool {
	return c.Retransmits == 0 && c.WindowLimited == 0 && c.Probes == 0 && c.Backoff == 0 && c.Unread < unreadMin && !c.Stalled()
}

// Loss is the share of segments that had to be sent again, 0 to 1.
func (c *NetConn) Loss() float64 { return loss(uint64(c.Retransmits), uint64(c.Segments)) }

// loss counts segments: those that go again are among those sent.
func loss(again, sent uint64) float64 {
	if again == 0 {
		return 0
	}
	return min(1, float64(again)/float64(max(again, sent)))
}

// Loss from which the network is named as a cause, and how many segments must
// have gone again: single ones happen everywhere.
const (
	lossMin  = 0.01
	againMin = 5
)

// badness orders connections: how much of the time the peer held one back, or
// how much the network lost of it, where a tenth is as bad as can be.
func (c *NetConn) badness() float64 {
	b := max(c.WindowLimited, min(1, 10*c.Loss()))
	if c.Stalled() {
		b++
	}
	return b
}

func worse(a, b *NetConn) int {
	return cmp.Or(cmp.Compare(b.badness(), a.badness()), cmp.Compare(b.Unsent, a.Unsent), cmp.Compare(b.Retransmits, a.Retransmits),
		cmp.Compare(b.Unread, a.Unread), a.Peer.Compare(b.Peer), cmp.Compare(a.Inode, b.Inode))
}

// judgeNet says what is wrong, the first thing first. It is pure.
func judgeNet(r *NetReport) []NetFinding {
	out := []NetFinding{}
	for _, judge := range []func(*NetReport) *NetFinding{judgeListeners, judgeWindows, judgeLoss, judgeUnread} {
		if f := judge(r); f != nil {
			out = append(out, *f)
		}
	}
	return out
}

func judgeListeners(r *NetReport) *NetFinding {
	if r.Totals.Drops == 0 {
		return nil
	}
	l := r.Listeners[0]
	return &NetFinding{NetListener, fmt.Sprintf("%s rejected %s because its accept queue of %d was full", l.Local, number(l.Drops, "connection"), l.BacklogMax), []string{
		fmt.Sprintf("pushctl probe sched --pid %d: check whether the process waits for a CPU", r.PID),
		"pushctl doctor: check whether net.core.somaxconn limits the listen backlog",
	}}
}

func judgeWindows(r *NetReport) *NetFinding {
	i := slices.IndexFunc(r.Connections, func(c NetConn) bool { return c.WindowLimited >= WindowLimitedMin })
	if i < 0 {
		return nil
	}
	do, c := "does", &r.Connections[i]
	if r.Totals.Limited > 1 {
		do = "do"
	}
	return &NetFinding{NetWindow, fmt.Sprintf("%s %s not read fast enough: the receive window of %s blocked sending for %.0f %% of the time", number(uint64(r.Totals.Limited), "client"), do, c.Peer, 100*c.WindowLimited), []string{
		"pushctl top --by wait lists the slow clients; pushctl why USER diagnoses one user",
	}}
}

func judgeLoss(r *NetReport) *NetFinding {
	if again, sent := r.Totals.Retransmits, r.Totals.Segments; len(r.Peers) > 0 && again >= againMin && loss(again, sent) >= lossMin {
		p := r.Peers[0]
		return lossTo(p.Addr, fmt.Sprintf("packet loss: %s retransmitted (%.1f %%), %d of them to %s", number(again, "segment"), 100*loss(again, sent), p.Retransmits, p.Addr))
	}
	i := slices.IndexFunc(r.Connections, func(c NetConn) bool { return c.Retransmits >= againMin && c.Loss() >= lossMin })
	if i < 0 {
		return nil
	}
	c := &r.Connections[i]
	return lossTo(c.Peer.Addr(), fmt.Sprintf("packet loss on the path to %s: %s retransmitted (%.1f %%)", c.Peer, number(uint64(c.Retransmits), "segment"), 100*c.Loss()))
}

func lossTo(a netip.Addr, what string) *NetFinding {
	return &NetFinding{NetLoss, what, []string{fmt.Sprintf("check the route: ip route get %s, then ip -s link show and ethtool -S for that interface", a)}}
}

func judgeUnread(r *NetReport) *NetFinding {
	var most *NetConn
	n := 0
	for i := range r.Connections {
		if c := &r.Connections[i]; c.Open && c.Unread >= unreadMin {
			if n++; most == nil || c.Unread > most.Unread {
				most = c
			}
		}
	}
	if most == nil {
		return nil
	}
	return &NetFinding{NetUnread, fmt.Sprintf("the process leaves data unread on %s, most from %s: %d KiB", number(uint64(n), "connection"), most.Peer, most.Unread>>10), []string{
		fmt.Sprintf("find out why the process does not read: pushctl probe sched --pid %d, pushctl probe lock --pid %d", r.PID, r.PID),
	}}
}

// number writes a number with its noun.
func number(n uint64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
