package why

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Server is the kind for a server that is observed from outside its process.
const Server Kind = "server"

// Causes of the kind Server, besides Stopped and Buffer.
const (
	NotAccepting = "not_accepting" // the connection waits in the accept queue
	NotReading   = "not_reading"   // the client's data waits in the socket
)

// Outside is the kernel's evidence about one connection of any server.
type Outside struct {
	OverSeconds       float64                `json:"over_seconds"`
	Socket            pushdapi.WatchedSocket `json:"socket"`
	QueuedBytes       uint32                 `json:"queued_bytes"`       // written and not acknowledged, at the end
	StalledSeconds    float64                `json:"stalled_seconds"`    // with bytes queued and none acknowledged, at the end
	UnreadSeconds     float64                `json:"unread_seconds"`     // that data from the client waited for the server
	UnacceptedSeconds float64                `json:"unaccepted_seconds"` // in the accept queue
	StoppedSeconds    float64                `json:"stopped_seconds"`    // that the process holding the socket was stopped
}

// facts lets the rules for client and network read the socket.
func (o *Outside) facts() facts {
	s := &o.Socket
	return facts{s: *s, socket: true, over: max(o.OverSeconds, overLeast), lost: s.Resent - min(s.Needless, s.Resent)}
}

// rank scores client, network and server, the strongest first. It does not allocate.
func (o *Outside) rank() (all [3]Candidate, held float64) {
	f := o.facts()
	client, network := Candidate{Kind: Client, Score: f.closed()}, f.networkScore()
	if client.Score > 0 {
		client.Cause = Slow
		if o.StalledSeconds >= min(2, 0.9*f.over) {
			client.Cause = Stalled
		}
	}
	// A server may rightly stop reading from a client that it cannot write to.
	excuse := 1 - 0.7*max(client.Score, network.Score)
	stopped := ramp(o.StoppedSeconds, 0.1, 0.4)
	server := Candidate{Kind: Server}
	for _, c := range [...]Candidate{
		{Cause: Stopped, Score: stopped},
		{Cause: NotAccepting, Score: ramp(o.UnacceptedSeconds, 0.3, 1.5)},
		{Cause: NotReading, Score: ramp(o.UnreadSeconds, 0.5, 2) * excuse},
		{Cause: Buffer, Score: ramp(o.Socket.SndbufLimited, 0.3, 0.8) * excuse},
	} {
		if c.Score > server.Score {
			server.Cause, server.Score = c.Cause, c.Score
		}
	}
	held = max(client.Score, network.Score, server.Score)
	// Nothing is delivered while the server is stopped, whatever else is wrong.
	client.Score, network.Score = client.Score*(1-0.5*stopped), network.Score*(1-0.5*stopped)
	all = [3]Candidate{client, network, server}
	slices.SortStableFunc(all[:], func(a, b Candidate) int { return cmp.Compare(b.Score, a.Score) })
	return all, held
}

// HeldBy is the verdict of Judge without its text. It does not allocate.
func (o *Outside) HeldBy() (kind Kind, cause string) {
	all, held := o.rank()
	switch {
	case held < heldLeast:
		return Healthy, ""
	case !decides(&all[0], &all[1]):
		return Unsure, ""
	}
	return all[0].Kind, all[0].Cause
}

// Judge says whether the client, the network or the server holds the connection back.
func (o *Outside) Judge() Verdict {
	all, held := o.rank()
	v := Verdict{Held: held, Candidates: all[:]}
	v.Kind, v.Cause = o.HeldBy()
	for i := range all {
		all[i].Strength, all[i].Evidence = strength(all[i].Score), o.evidence(all[i].Kind)
	}
	v.Sentence = o.sentence(&v)
	return v
}

func (o *Outside) evidence(kind Kind) (lines []string) {
	f := o.facts()
	switch kind {
	case Client:
		return []string{fmt.Sprintf("receive window full %s of %s", share(o.Socket.RwndLimited), f.time()),
			fmt.Sprintf("received %s, %s queued in the socket", nothing(units.ByteRate(float64(o.Socket.AckedBytes)/f.over)), units.Bytes(o.QueuedBytes))}
	case Network:
		return f.network().Evidence
	}
	add := func(seconds float64, format string) {
		if seconds >= 0.1 {
			lines = append(lines, fmt.Sprintf(format, tenths(seconds)))
		}
	}
	add(o.StoppedSeconds, "its process was stopped for at least %s")
	add(o.UnacceptedSeconds, "left the connection in the accept queue for %s")
	add(o.UnreadSeconds, "left the client's data unread for %s")
	add(o.Socket.SndbufLimited*f.over, "its send buffer was full for %s")
	if lines == nil {
		return []string{"not stopped, and left no data from the client unread"}
	}
	return lines
}

func (o *Outside) sentence(v *Verdict) string {
	f := o.facts()
	switch {
	case v.Kind == Healthy && o.Socket.AckedBytes == 0 && o.QueuedBytes == 0:
		return fmt.Sprintf("The server wrote nothing to this connection in %s. The socket cannot show whether the server had something to send.", f.time())
	case v.Kind == Healthy:
		return fmt.Sprintf("The socket shows no delay: the client's host acknowledged %s in %s.", units.Bytes(o.Socket.AckedBytes), f.time())
	case v.Kind == Unsure:
		return fmt.Sprintf("The connection is delayed, but the evidence does not show whether the %s or the %s is the cause.", v.Candidates[0].Kind, v.Candidates[1].Kind)
	case v.Kind == Network:
		return f.networkSentence(v.Cause)
	}
	switch v.Cause {
	case Stalled:
		return fmt.Sprintf("The client has stopped reading: it has received nothing for %s, its receive window is full, and the socket has %s queued.",
			tenths(o.StalledSeconds), units.Bytes(o.QueuedBytes))
	case Slow:
		return fmt.Sprintf("The client does not read fast enough: its receive window was full for %s of %s, and %s.", share(o.Socket.RwndLimited), f.time(), f.lossText())
	case Stopped:
		return "The server process that holds this connection is stopped by a signal, a debugger or a frozen cgroup."
	case NotAccepting:
		return fmt.Sprintf("The server has not accepted this connection, which has waited in the accept queue for %s.", tenths(o.UnacceptedSeconds))
	case NotReading:
		return fmt.Sprintf("The server is not reading: data from the client has waited in the socket for %s. The server is hung, is overloaded or is throttling this client.", tenths(o.UnreadSeconds))
	}
	return fmt.Sprintf("The server's send buffer is too small: it was full for %s of %s, at a round trip of up to %s.",
		share(o.Socket.SndbufLimited), f.time(), units.Seconds(o.Socket.RTTMax))
}

func tenths(seconds float64) string { return units.Seconds(math.Round(seconds*10) / 10) }

// Reason is a verdict without its evidence.
type Reason struct {
	Kind  Kind   `json:"kind"`
	Cause string `json:"cause,omitempty"`
}

// Group counts the connections that are held back for one reason.
type Group struct {
	Reason
	Connections int `json:"connections"`
}

// OutsideServer is the kernel's evidence about a whole server.
type OutsideServer struct {
	Processes, Stopped int
	Connections        int
	Held               []Group
	Segments, Lost     uint64 // of all connections together
}

// Limits above which the loss of all connections together is named. Quiet
// connections send too few segments to show loss one by one.
const (
	lostLeast      = 20
	lossShareLeast = 0.02
)

// Judge names the main reason that holds the server's connections back: a
// stopped process, or else the reason with the most connections.
func (s *OutsideServer) Judge() (Reason, string) {
	stopped := Reason{Server, Stopped}
	if s.Stopped > 0 && s.Stopped == s.Processes {
		return stopped, fmt.Sprintf("The server is stopped by a signal, a debugger or a frozen cgroup. It has %s.", units.Plural(s.Connections, "connection"))
	}
	if len(s.Held) == 0 {
		switch {
		case s.Lost >= lostLeast && float64(s.Lost) >= lossShareLeast*float64(s.Segments):
			return Reason{Network, Loss}, fmt.Sprintf("The network is losing packets: %s of %s segments, spread over many connections.", units.Count(s.Lost), units.Count(s.Segments))
		case s.Connections == 0:
			return Reason{Kind: Healthy}, "The server has no connections."
		}
		return Reason{Kind: Healthy}, fmt.Sprintf("The sockets show no delay on the server's %s.", units.Plural(s.Connections, "connection"))
	}
	weight := func(g Group) int {
		if g.Reason == stopped {
			return math.MaxInt
		}
		return g.Connections
	}
	groups := slices.SortedStableFunc(slices.Values(s.Held), func(a, b Group) int { return cmp.Compare(weight(b), weight(a)) })
	total, parts := 0, make([]string, len(groups))
	for i, g := range groups {
		total += g.Connections
		parts[i] = units.Count(g.Connections) + " " + g.phrase()
	}
	return groups[0].Reason, fmt.Sprintf("Delayed: %s of %s; %s.", units.Count(total), units.Plural(s.Connections, "connection"), strings.Join(parts, ", "))
}

func (r Reason) phrase() string {
	return cmp.Or(map[string]string{
		Stalled: "by a client that has stopped reading", Slow: "by a client that reads too slowly",
		Loss: "by packet loss", Full: "by a congested network", Silent: "by a host that does not respond",
		Stopped: "by a stopped server process", NotAccepting: "because the server is not accepting",
		NotReading: "because the server is not reading", Buffer: "by the server's small send buffer",
	}[r.Cause], "for an unclear reason")
}
