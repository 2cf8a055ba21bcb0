package why

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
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
		text = "The client has stopped reading: "
	}
	if f.closed() >= f.behind() {
		text += fmt.Sprintf("its receive window was full for %s of %s", share(f.s.RwndLimited), f.time())
	} else {
		text += f.owes("it is now reading data written %s ago (the rest is in network buffers)")
	}
	if f.late() < ScoreWeak { // only what was seen: it may have been late before
		text += fmt.Sprintf(", %s, and %s.", f.lossText(), f.took(f.w.Loop.Late.P99))
	} else {
		text += fmt.Sprintf(", and %s. This node also added a delay of %s on average.", f.lossText(), units.Seconds(f.w.Loop.LateMean))
	}
	if f.burst() >= 0.3 && f.usual > 0 {
		text += fmt.Sprintf(" The publish rate to this client also rose, from %s to %s.", units.Rate(f.usual), units.Rate(f.now))
	}
	return text
}

func (f *facts) lossText() string {
	if f.lost == 0 {
		return "the network lost no packets"
	}
	return fmt.Sprintf("the network lost %s of %s segments", units.Count(f.lost), units.Count(f.s.Segments))
}

func (f *facts) networkSentence(cause string) string {
	switch cause {
	case Loss:
		if f.recentLoss() > lossScore(f.lost, f.s.Segments) {
			tcp := f.w.Conn.TCP
			return fmt.Sprintf("The network is losing packets: about %s of the last %s segments.", units.Count(tcp.RecentLost), units.Count(tcp.RecentSegments))
		}
		return fmt.Sprintf("The network is losing packets: %s of %s segments in %s, at a round trip of up to %s.",
			units.Count(f.lost), units.Count(f.s.Segments), f.time(), units.Seconds(f.s.RTTMax))
	case Silent:
		return fmt.Sprintf("The client's host is unreachable, asleep or down: it acknowledged nothing for %s while data was in flight.", units.Seconds(f.s.SilentMax))
	}
	if f.w.Conn.UnackedBytes > 0 {
		return fmt.Sprintf("The network is congested: %s, although the client's receive window is open (round trip up to %s).", f.unackedText(), units.Seconds(f.s.RTTMax))
	}
	return fmt.Sprintf("The network is congested: up to %s is queued in the kernel although the client's receive window is open (round trip up to %s).",
		units.Bytes(f.s.UnsentMax), units.Seconds(f.s.RTTMax))
}

func (f *facts) publisherSentence(cause string) string {
	if cause == TTL {
		return fmt.Sprintf("The publisher's TTL is too short: %s expired in %s before being written, although none waited longer than %s.",
			units.Plural(f.expired, "message"), f.time(), units.Seconds(max(f.w.Queue.OldestSeconds, f.w.Loop.Late.Max)))
	}
	usual := "almost nothing"
	if f.usual >= 0.5 {
		usual = units.Rate(f.usual)
	}
	text := fmt.Sprintf("The publisher is sending a burst: %s instead of the usual %s, while the client still reads %s.", units.Rate(f.now), usual, units.Rate(f.out))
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
	words := map[string]string{"overflow": "the queue was full", "ttl": "their TTL expired", "coalesced": "newer messages replaced them",
		"duplicate": "their ID was a duplicate"}
	var all []string
	for _, r := range slices.Sorted(maps.Keys(by)) {
		all = append(all, units.Count(by[r])+" because "+cmp.Or(words[r], "of "+r))
	}
	return strings.Join(all, ", ")
}

func (f *facts) nodeSentence(cause string) string {
	p, l := &f.w.Process, &f.w.Loop
	late := fmt.Sprintf("This node delays messages by %s on average and %s at p99", units.Seconds(l.LateMean), units.Seconds(l.Late.P99))
	switch cause {
	case CPU:
		if p.ThrottledSeconds/f.over >= 0.05 {
			return fmt.Sprintf("%s: it is starved of CPU, and its CPU limit throttled it for %s of %s.", late, units.Seconds(p.ThrottledSeconds), f.time())
		}
		return fmt.Sprintf("%s: it is starved of CPU; its threads ran for %s and waited %s for a CPU.", late, units.Seconds(p.CPUSeconds),
			units.Seconds(max(p.RunQueueSeconds, f.schedTotal())))
	case Handshakes:
		return fmt.Sprintf("%s: TLS handshakes of new clients used %s of CPU time in %s, so the node had to wait for a CPU.", late, units.Seconds(p.HandshakeSeconds), f.time())
	case LockWait:
		if e := f.e.Locks; e != nil && len(e.Sites) > 0 && e.Sites[0].OnLoop {
			s := &e.Sites[0]
			return fmt.Sprintf("%s: its event loops waited for a lock in %s, %s times, for %s of %s.", late, s.where(), units.Count(s.Count), units.Seconds(s.Total), f.time())
		}
		return fmt.Sprintf("%s: its goroutines waited for locks for a total of %s in %s.", late, units.Seconds(p.LockWaitSeconds), f.time())
	case Collector:
		return fmt.Sprintf("%s: its garbage collector took %s of its CPU in %s, longest pause %s.", late, share(p.GCShare),
			units.Plural(p.GCCycles, "cycle"), units.Seconds(f.pauseMax()))
	case Turns:
		return fmt.Sprintf("%s: its event loop iterations are slow, %s at p99.", late, units.Seconds(l.Turn.P99))
	case Broadcast:
		return fmt.Sprintf("%s: its event loop iterations are slow, %s at p99, with broadcasts or group sends in progress %s of the time.", late, units.Seconds(l.Turn.P99), share(l.Walking))
	case Stopped:
		return fmt.Sprintf("%s: it did not run at all for %s of %s. The process or its machine was paused.", late, units.Seconds(p.StandstillSeconds), f.time())
	case Buffer:
		return fmt.Sprintf("The send buffer of this node's socket is too small: it was full for %s of %s, at a round trip of up to %s.",
			share(f.s.SndbufLimited), f.time(), units.Seconds(f.s.RTTMax))
	case Paced:
		return "They wait before the connection's queue, because this node's group messages and broadcasts exceed the knob broadcast.rate_max."
	case Held:
		return fmt.Sprintf("This node is not writing messages to the socket: the oldest message has waited %s while the socket was empty.", units.Seconds(f.w.Queue.OldestSeconds))
	}
	return late + ", for an unknown reason."
}

// took says how soon the node took work up, and whether it stood still before it
// was looked at.
func (f *facts) took(within float64) string {
	text := fmt.Sprintf("this node responded within %s", units.Seconds(within))
	if s := f.w.Conn.NodeStandstill; s >= stillLeast {
		text += fmt.Sprintf(", but recently stalled for %s", units.Seconds(s))
	}
	return text
}

func (f *facts) healthySentence() string {
	took := f.took(f.w.Loop.LateMean)
	switch refused := reasons(f.w.Refused); {
	case f.w.Delivered > 0:
		return fmt.Sprintf("The connection is not delayed: %s written in %s, and %s.", units.Plural(f.w.Delivered, "message"), f.time(), took)
	case f.w.Offered > 0:
		return fmt.Sprintf("The connection is not delayed: %s.", took)
	case refused != "":
		return fmt.Sprintf("The connection is not delayed, but messages sent to its user in %s were dropped before they were queued: %s.", f.time(), refused)
	}
	return fmt.Sprintf("The connection is not delayed, and nothing was sent to it in %s: %s.", f.time(), took)
}

func (f *facts) unsureSentence(top, next *Candidate) string {
	switch i := f.e.Incident; {
	case i != nil:
		return fmt.Sprintf("The connection is delayed (%s%s) during an incident, in which %s. Its likely cause: %s.", f.waiting(), f.owes(ago), i.Message, i.Evidence)
	case !f.socket:
		return "Messages are queued, but the socket's statistics are unavailable, so the cause may be the client or the network."
	case top.Score < ScoreLikely:
		return fmt.Sprintf("The connection is delayed (%s%s), but no cause stands out among client, network, publisher and node.", f.waiting(), f.owes(ago))
	}
	return fmt.Sprintf("The connection is delayed (%s%s), but the evidence does not show whether the %s or the %s is the cause.", f.waiting(), f.owes(ago), top.Kind, next.Kind)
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
			hint("trace the messages", "pushctl trace %s", pushdapi.Quote(c.User))
		}
	}
	switch kind {
	case Healthy:
		if len(f.w.Refused) > 0 {
			sent()
		}
	case Refused, Lost:
		hint("check other connections", "pushctl top --by lost")
	case Client:
		if cause == Handler {
			hint("check other connections", "pushctl top --by handled --group-by client")
			break
		}
		sent()
		hint("disconnect the client", "pushctl kick %s", c.Conn)
	case Network:
		hint("check other connections", "pushctl top --by rtt")
	case Publisher:
		sent()
		hint("check other connections", "pushctl top --by drops")
	case Fleet:
		return f.fleetHints()
	case Unsure:
		if f.e.Incident != nil {
			hint("see the incident", "pushctl status")
		}
		hint("watch for longer", "pushctl why %s --for 20s", c.Conn)
	case Node:
		switch cause {
		case CPU:
			hint("show waits for a CPU", "sudo pushctl probe sched --pid %d", pid)
			hint("show the host's metrics", "pushctl rec show")
			hint("check the host's limits", "pushctl doctor")
		case Handshakes:
			hint("count the handshakes", "pushctl stats")
			knob("limit the handshake rate", "tls.handshake_rate_max 500")
		case LockWait:
			hint("find the lock holders", "sudo pushctl probe lock --pid %d --go --holders", pid)
		case Collector:
			knob("run the GC less often", "gc.percent 400")
			hint("show each GC cycle", "sudo pushctl probe gc --pid %d --assist", pid)
		case Broadcast:
			knob("shorten loop iterations", "broadcast.slice 16")
			knob("rate-limit broadcasts", "broadcast.rate_max 50000")
		case Paced:
			hint("show the limit", "pushctl knob explain broadcast.rate_max")
		case Buffer:
			knob("enlarge socket buffers", "socket.unsent_bytes_max 131072")
		default:
			hint("profile the CPU", "sudo pushctl probe cpu --pid %d", pid)
			hint("show the event loops", "pushctl stats -o wide")
		}
	}
	return try
}
