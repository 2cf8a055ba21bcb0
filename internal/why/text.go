package why

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

// sentence says in words why a candidate is named.
func (f *facts) sentence(c *Candidate) string {
	switch c.Kind {
	case Client:
		return f.clientSentence(c.Cause)
	case Network:
		return f.networkSentence(c.Cause)
	case Publisher:
		return f.publisherSentence(c.Cause)
	case Fleet:
		return f.fleetSentence()
	}
	return f.nodeSentence(c.Cause)
}

func (f *facts) clientSentence(cause string) string {
	text := "The client does not read fast enough: "
	if cause == Stalled {
		text = "The client takes nothing: "
	}
	if f.closed() >= f.behind() {
		text += fmt.Sprintf("its receive window was full for %s of %s", share(f.s.RwndLimited), f.time())
	} else {
		text += f.owes("it now reads what was written %s ago (buffers on the way hold the rest)")
	}
	if f.late() < ScoreWeak { // only what was seen: it may have been late before
		text += fmt.Sprintf(", %s, and %s.", f.lossText(), f.took(f.w.Loop.Late.P99))
	} else {
		text += fmt.Sprintf(", and %s. This node was late as well, by %s on average.", f.lossText(), units.Seconds(f.w.Loop.LateMean))
	}
	if f.burst() >= 0.3 && f.usual > 0 {
		text += fmt.Sprintf(" Publishing to it also rose, from %s to %s.", units.Rate(f.usual), units.Rate(f.now))
	}
	return text
}

func (f *facts) lossText() string {
	if f.lost == 0 {
		return "the network lost nothing"
	}
	return fmt.Sprintf("the network lost %s of %s segments", units.Count(f.lost), units.Count(f.s.Segments))
}

func (f *facts) networkSentence(cause string) string {
	switch cause {
	case Loss:
		return fmt.Sprintf("The network loses data: %s of %s segments in %s, at a round trip of up to %s.",
			units.Count(f.lost), units.Count(f.s.Segments), f.time(), units.Seconds(f.s.RTTMax))
	case Silent:
		return fmt.Sprintf("The client's host is cut off, asleep or gone: nothing came back for %s while data was on its way.", units.Seconds(f.s.SilentMax))
	}
	return fmt.Sprintf("The network carries less than is sent: up to %s wait in the kernel although the client's window is open (round trip up to %s).",
		units.Bytes(f.s.UnsentMax), units.Seconds(f.s.RTTMax))
}

func (f *facts) publisherSentence(cause string) string {
	if cause == TTL {
		return fmt.Sprintf("The publisher gives messages too little time: the ttl of %s ended in %s before they could be written, though none waited longer than %s.",
			units.Count(f.expired), f.time(), units.Seconds(max(f.w.Queue.OldestSeconds, f.w.Loop.Late.Max)))
	}
	usual := "almost nothing"
	if f.usual >= 0.5 {
		usual = units.Rate(f.usual)
	}
	text := fmt.Sprintf("The publisher bursts: %s where %s was usual, and the client takes %s, as much as ever.", units.Rate(f.now), usual, units.Rate(f.out))
	if f.drops > 0 {
		text += fmt.Sprintf(" Dropped in %s: %s.", f.time(), f.dropped())
	}
	return text
}

// dropped says how many messages were dropped and why, which a node of the
// first release does not tell.
func (f *facts) dropped() string {
	return cmp.Or(reasons(f.w.DroppedBy), units.Plural(f.w.Dropped, "message"))
}

// reasons lists counts by reason, in words where the reason needs some.
func reasons(by map[string]uint64) string {
	words := map[string]string{"overflow": "its queue was full", "ttl": "their ttl had ended", "coalesced": "newer ones replaced them",
		"duplicate": "their id had been sent before"}
	var all []string
	for _, r := range slices.Sorted(maps.Keys(by)) {
		all = append(all, units.Count(by[r])+" because "+cmp.Or(words[r], "of "+r))
	}
	return strings.Join(all, ", ")
}

func (f *facts) nodeSentence(cause string) string {
	p, l := &f.w.Process, &f.w.Loop
	late := fmt.Sprintf("This node is late, by %s on average and %s at p99", units.Seconds(l.LateMean), units.Seconds(l.Late.P99))
	switch cause {
	case CPU:
		if p.ThrottledSeconds/f.over >= 0.05 {
			return fmt.Sprintf("%s: it is starved of CPU, its limit kept it from running for %s of %s.", late, units.Seconds(p.ThrottledSeconds), f.time())
		}
		return fmt.Sprintf("%s: it is starved of CPU, its threads ran %s and waited %s for a processor.", late, units.Seconds(p.CPUSeconds),
			units.Seconds(max(p.RunQueueSeconds, f.schedTotal())))
	case Handshakes:
		return fmt.Sprintf("%s: TLS handshakes of clients that connect took %s of processors in %s, and it waited for one.", late, units.Seconds(p.HandshakeSeconds), f.time())
	case LockWait:
		if e := f.e.Locks; e != nil && len(e.Sites) > 0 && e.Sites[0].OnLoop {
			s := &e.Sites[0]
			return fmt.Sprintf("%s: its loops wait for a lock in %s, %s× for %s of %s.", late, s.where(), units.Count(s.Count), units.Seconds(s.Total), f.time())
		}
		return fmt.Sprintf("%s: its goroutines wait for locks, %s in %s all together.", late, units.Seconds(p.LockWaitSeconds), f.time())
	case Collector:
		return fmt.Sprintf("%s: its garbage collector took %s of its CPU in %s, longest stop %s.", late, share(p.GCShare),
			units.Plural(p.GCCycles, "cycle"), units.Seconds(f.pauseMax()))
	case Turns:
		return fmt.Sprintf("%s: its loop has long turns, %s at p99.", late, units.Seconds(l.Turn.P99))
	case Broadcast:
		return fmt.Sprintf("%s: its loop has long turns, %s at p99, with broadcasts or group sends under way %s of the time.", late, units.Seconds(l.Turn.P99), share(l.Walking))
	case Stopped:
		return fmt.Sprintf("%s: it did not run at all for %s of %s. It was stopped, or its machine was.", late, units.Seconds(p.StandstillSeconds), f.time())
	case Buffer:
		return fmt.Sprintf("The send buffer of this node's socket is too small: it was full for %s of %s, at a round trip of up to %s.",
			share(f.s.SndbufLimited), f.time(), units.Seconds(f.s.RTTMax))
	case Held:
		return fmt.Sprintf("This node does not hand messages to the socket: the oldest has waited %s while the socket was empty.", units.Seconds(f.w.Queue.OldestSeconds))
	}
	return late + ", and nothing says why."
}

// took says how soon the node took work up, and whether it stood still before it
// was looked at.
func (f *facts) took(within float64) string {
	text := fmt.Sprintf("this node took work up within %s", units.Seconds(within))
	if s := f.w.Conn.NodeStandstill; s >= stillLeast {
		text += fmt.Sprintf(", but stood still for %s not long ago", units.Seconds(s))
	}
	return text
}

func (f *facts) healthySentence() string {
	took := f.took(f.w.Loop.LateMean)
	switch refused := reasons(f.w.Refused); {
	case f.w.Delivered > 0:
		return fmt.Sprintf("Nothing holds it back: %s written in %s, %s.", units.Plural(f.w.Delivered, "message"), f.time(), took)
	case f.w.Offered > 0:
		return fmt.Sprintf("Nothing holds it back: %s.", took)
	case refused != "":
		return fmt.Sprintf("Nothing holds it back, but what was sent to its user in %s was dropped before: %s.", f.time(), refused)
	}
	return fmt.Sprintf("Nothing holds it back, and nothing was sent to it in %s: %s.", f.time(), took)
}

func (f *facts) unsureSentence(top, next *Candidate) string {
	switch {
	case !f.socket:
		return "Messages wait, but the socket could not be asked, so client and network cannot be told apart."
	case top.Score < ScoreLikely:
		return fmt.Sprintf("It is held back (%s%s), but neither client, network, publisher nor node stands out.", f.waiting(), f.owes(ago))
	}
	return fmt.Sprintf("It is held back (%s%s), and the evidence does not decide between the %s and the %s.", f.waiting(), f.owes(ago), top.Kind, next.Kind)
}

// hints are the next commands. They concern this connection or its node: one
// slow client is no reason to turn a knob of the whole fleet.
func (f *facts) hints(kind Kind, cause string) (try []pushdapi.Hint) {
	hint := func(what, format string, args ...any) {
		try = append(try, pushdapi.Hint{What: what, Command: fmt.Sprintf(format, args...)})
	}
	c, pid := &f.w.Conn, f.w.Place.PID
	knob := func(what, value string) {
		hint(what, "pushctl knob set %s --on %s --for 1h", value, pushdapi.Quote("node="+c.Node))
	}
	sent := func() {
		if c.User != "" {
			hint("see what is sent", "pushctl trace %s", pushdapi.Quote(c.User))
		}
	}
	switch kind {
	case Healthy:
		if len(f.w.Refused) > 0 {
			sent()
		}
	case Client:
		sent()
		hint("let it go", "pushctl kick %s", c.Conn)
	case Network:
		hint("see whether others suffer", "pushctl top --by rtt")
	case Publisher:
		sent()
		hint("see whether others suffer", "pushctl top --by drops")
	case Fleet:
		return f.fleetHints()
	case Unsure:
		hint("look longer", "pushctl why %s --for 20s", c.Conn)
	case Node:
		switch cause {
		case CPU:
			hint("see who waits", "sudo pushctl probe sched --pid %d", pid)
			hint("see the machine", "pushctl rec show")
			hint("check its limits", "pushctl doctor")
		case Handshakes:
			hint("see how many there are", "pushctl stats")
			knob("let fewer begin", "tls.handshake_rate_max 500")
		case LockWait:
			hint("see who keeps it", "sudo pushctl probe lock --pid %d --go --holders", pid)
		case Collector:
			knob("collect less often", "gc.percent 400")
			hint("see each cycle", "sudo pushctl probe gc --pid %d --assist", pid)
		case Broadcast:
			knob("shorten its turns", "broadcast.slice 16")
			knob("pace broadcasts", "broadcast.rate_max 50000")
		case Buffer:
			knob("let sockets hold more", "socket.unsent_bytes_max 131072")
		default:
			hint("see where it computes", "sudo pushctl probe cpu --pid %d", pid)
			hint("see the loops", "pushctl stats -o wide")
		}
	}
	return try
}
