package conn

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/internal/netlist"
	"github.com/pushfleet/pushfleet/internal/push"
)

// Knobs are the hot settings of connections.
type Knobs struct {
	ConnsMax                                   *knob.Int
	AddressMax                                 *knob.Int
	Allow, Deny                                *knob.List[netip.Prefix]
	HandshakeTimeout                           *knob.Duration
	HandshakesMax                              *knob.Int
	Interval                                   [push.ProtoCount]*knob.Duration // heartbeat, by protocol
	Timeout                                    [push.ProtoCount]*knob.Duration // likewise
	IntervalMax, ProbeTimeout, ReconnectSpread *knob.Duration
	ReadBytesMax                               *knob.Int
	ReadRate                                   *knob.Int
	ControlMax                                 *knob.Int
	BuffersMax                                 *knob.Int
	BroadcastRate                              *knob.Int
	BroadcastSlice                             *knob.Int
	SampleRTT                                  *knob.Bool
	CloseWait                                  *knob.Duration
	CoalesceDelay                              *knob.Duration
	SlowWait                                   *knob.Duration
	HistoryGroups                              *knob.List[string]
	Deflate                                    *knob.Bool
	GroupsOpen                                 *knob.Bool
}

// NewKnobs declares them. fdMax is the number of client connections that the
// process's descriptor limit allows.
func NewKnobs(r *knob.Registry, fdMax int64) Knobs {
	k := Knobs{
		ConnsMax: r.Int(knob.Spec{Name: "conns.max", Unit: "connections", Risk: knob.High, Acts: knob.NewConns,
			Help: "Maximum client connections on this node; more are refused with 503 and reason max_conns."}, fdMax, 1, 1<<24),
		AddressMax: r.Int(knob.Spec{Name: "conns.address_max", Unit: "connections", Risk: knob.High, Acts: knob.NewConns,
			Help: "Maximum connections per client address or IPv6 /64 network, counted from when this knob is set; more are refused with 429 and reason address. Addresses in proxy_trusted are exempt. 0 means no limit."}, 0, 0, 1<<24),
		Allow: knob.NewList(r, knob.Spec{Name: "conns.allow", Risk: knob.High,
			Help: "If this list is not empty, only clients from these addresses and networks are accepted; other clients are treated as if they were in conns.deny."}, "NETWORK", netlist.ParseNetwork),
		Deny: knob.NewList(r, knob.Spec{Name: "conns.deny", Risk: knob.High,
			Help: "Clients from these addresses and networks are refused with 403 and reason denied, and their open connections are closed within one heartbeat. Addresses in proxy_trusted are exempt."}, "NETWORK", netlist.ParseNetwork),
		HandshakeTimeout: r.Duration(knob.Spec{Name: "handshake.timeout", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Time for a client to send its whole request."}, 10*time.Second, 500*time.Millisecond, 2*time.Minute),
		HandshakesMax: r.Int(knob.Spec{Name: "handshake.pending_max", Unit: "connections", Risk: knob.Medium,
			Help: "Maximum connections that have not yet sent their request; beyond this limit the oldest is closed with reason handshake_pressure."}, 8192, 16, 1<<20),
		IntervalMax: r.Duration(knob.Spec{Name: "heartbeat.interval_max", Risk: knob.Medium,
			Help: "Upper limit of the adaptive heartbeat interval of clients that send ?network=; their timeout grows by the same amount. Keep it below the idle timeout of proxies. 0 turns adaptive heartbeats off."}, 50*time.Second, 0, 10*time.Minute),
		ProbeTimeout: r.Duration(knob.Spec{Name: "heartbeat.probe_timeout", Risk: knob.Medium,
			Help: "After a user is refused because of user.sessions_max, their open connections must respond within this time or are closed with reason heartbeat."}, 5*time.Second, time.Second, 10*time.Minute),
		ReconnectSpread: r.Duration(knob.Spec{Name: "reconnect.spread", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum reconnect delay after a connection drops; each client is assigned a different delay up to this value. Set it to about connections divided by accept.rate_max. With 0, clients reconnect within a second."}, 0, 0, 10*time.Minute),
		ReadBytesMax: r.Bytes(knob.Spec{Name: "read.message_bytes_max", Risk: knob.Low,
			Help: "Maximum size of a client's message; a larger message closes the connection with reason oversize."}, 64<<10, 128, 1<<20),
		ReadRate: r.Int(knob.Spec{Name: "read.rate_max", Unit: "messages/s", Risk: knob.Medium,
			Help: "Maximum messages per second from one client, and the allowed burst; a faster client is closed with reason read_rate. 0 means no limit."}, 200, 0, 60_000),
		ControlMax: r.Bytes(knob.Spec{Name: "queue.control_bytes_max", Risk: knob.Low,
			Help: "Maximum bytes of control frames queued for one connection; a client that exceeds this limit is closed with reason control."}, 16<<10, 1<<10, 60<<10),
		BuffersMax: r.Bytes(knob.Spec{Name: "conns.buffer_bytes_max", Risk: knob.Medium,
			Help: "Memory limit for partly received requests and messages and for queued control frames; a connection that needs more is closed with reason memory."}, 256<<20, 1<<20, 8<<30),
		BroadcastRate: r.Int(knob.Spec{Name: "broadcast.rate_max", Unit: "messages/s", Risk: knob.Medium,
			Help: "Maximum deliveries per second for broadcasts and group messages on this node. 0 means no limit."}, 0, 0, 100_000_000),
		BroadcastSlice: r.Int(knob.Spec{Name: "broadcast.slice", Unit: "connections", Risk: knob.Low,
			Help: "Connections that an event loop serves in one batch of a broadcast before it checks for other work."}, 64, 1, 4096),
		SampleRTT: r.Bool(knob.Spec{Name: "stats.rtt_sample", Risk: knob.Low,
			Help: "Ask the kernel for each connection's round-trip time once per heartbeat interval, for top --by rtt."}, true),
		CloseWait: r.Duration(knob.Spec{Name: "close.wait", Risk: knob.Low,
			Help: "Time for a closing client to read its remaining data and confirm the close before the node closes the socket."}, 3*time.Second, 100*time.Millisecond, time.Minute),
		CoalesceDelay: r.Duration(knob.Spec{Name: "write.coalesce_delay", Risk: knob.Medium,
			Help: "How long a connection's messages wait to be combined into one write, unless they already fill a whole write. This trades latency for fewer system calls. 0 writes immediately."}, 0, 0, 50*time.Millisecond),
		SlowWait: r.Duration(knob.Spec{Name: "slow.wait_max", Risk: knob.High,
			Help: "A connection whose oldest message has waited longer than this is closed with reason slow, within a second. With 0, only the queue limits apply."}, 0, 0, time.Hour),
		Deflate: r.Bool(knob.Spec{Name: "websocket.deflate", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "If on, WebSocket clients that offer permessage-deflate get messages of 256 bytes or more compressed. This saves bandwidth and costs CPU."}, false),
		HistoryGroups: knob.NewList(r, knob.Spec{Name: "groups.history", Risk: knob.High,
			Help: "Groups whose members may fetch the group's stored messages, including messages sent before they joined. Give names, or prefixes such as room:*."}, "PATTERN", readPattern),
		GroupsOpen: r.Bool(knob.Spec{Name: "groups.open", Risk: knob.Medium,
			Help: "If on, a client whose token has no binds claim may join any group. If off, such a client is only in the groups that its token or the back end assigns."}, true),
	}
	r.Constrain("slow.wait_max must be 0 (no limit) or at least 1s, which is how often queues are checked", func(v knob.Values) bool {
		wait := v.Duration(k.SlowWait)
		return wait == 0 || wait >= SlowRound
	})
	k.heartbeats(r)
	return k
}

// RetryMS draws how long one client is to wait when its line breaks; 0 is no advice.
func (k *Knobs) RetryMS() int64 {
	if spread := k.ReconnectSpread.Get().Milliseconds(); spread > 0 {
		return 1 + rand.Int64N(spread)
	}
	return 0
}

// heartbeats declares interval and timeout of each transport.
func (k *Knobs) heartbeats(r *knob.Registry) {
	for p := push.ProtoWS; p < push.ProtoCount; p++ {
		name := "heartbeat." + p.String()
		k.Interval[p] = r.Duration(knob.Spec{Name: name + ".interval", Risk: knob.Medium, Help: intervalHelp(p)},
			25*time.Second, time.Second, 10*time.Minute)
		k.Timeout[p] = r.Duration(knob.Spec{Name: name + ".timeout", Risk: knob.High, Help: timeoutHelp(p)},
			75*time.Second, time.Second, time.Hour)
		if p == push.ProtoPoll {
			continue // it does not answer: nothing ties its timeout to the interval
		}
		r.Constrain(name+".interval must be shorter than "+name+".timeout", func(v knob.Values) bool {
			return v.Duration(k.Interval[p]) < v.Duration(k.Timeout[p])
		})
	}
}

func intervalHelp(p push.Proto) string {
	if p == push.ProtoPoll {
		return "Heartbeat interval of a waiting poll, which keeps proxies from closing it; sent as ping_ms in the hello frame."
	}
	return "How often an idle " + p.String() + " client gets a heartbeat. Clients rely on the value in their hello frame, so raising it may make connected clients reconnect."
}

// timeoutHelp says what a silence is: only WebSocket clients answer, of the
// others nothing shows but that they take what is written to them.
func timeoutHelp(p push.Proto) string {
	switch p {
	case push.ProtoWS:
		return "A WebSocket client that neither sends nor reads anything for this long, including pings, is closed with reason heartbeat."
	case push.ProtoPoll:
		return "A poll is closed with reason heartbeat if its socket stays full for this long while the response is written."
	}
	return "A client on the " + p.String() + " transport is closed with reason heartbeat if it reads nothing for this long, because its host does not acknowledge data or its socket is full."
}

// SlowRound is how often each queue is looked at for slow.wait_max.
const SlowRound = time.Second

func readPattern(text string) (string, error) {
	if !push.GoodName(text, push.GroupIDMax) || strings.Contains(strings.TrimSuffix(text, "*"), "*") {
		return "", errors.New("is neither a group name nor a prefix followed by one *")
	}
	return text, nil
}
