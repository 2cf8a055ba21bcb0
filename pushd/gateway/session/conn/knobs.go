package conn

import (
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/text/netlist"
)

// Knobs are the hot settings of connections.
type Knobs struct {
	ConnsMax                                   *knob.Int
	AddressMax                                 *knob.Int
	AllowPlain                                 *knob.List[netip.Prefix]
	Allow, Deny                                *knob.List[netip.Prefix]
	HandshakeTimeout, QueueWait                *knob.Duration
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
	Deflate                                    *knob.Bool
	GroupsOpen                                 *knob.Bool
}

// NewKnobs declares them. fdMax is the number of client connections that the
// process's descriptor limit allows.
func NewKnobs(r *knob.Registry, fdMax int64) Knobs {
	k := Knobs{
		ConnsMax: r.Int(knob.Spec{Name: "conns.max", Unit: "connections", Risk: knob.High, Acts: knob.NewConns,
			Help: `Maximum number of client connections on this node. Further connections are refused with HTTP status 503 and the reason "max_conns".`}, fdMax, 1, 1<<24),
		AddressMax: r.Int(knob.Spec{Name: "conns.address_max", Unit: "connections", Risk: knob.High, Acts: knob.NewConns,
			Help: `Maximum number of connections per client address or IPv6 /64 network. Only connections opened after this limit was set are counted. Connections over the limit are refused with HTTP status 429 and the reason "address". The addresses of trusted proxies (--proxy-trusted) are exempt. A value of 0 means no limit.`}, 0, 0, 1<<24),
		Allow: knob.NewWordList(r, knob.Spec{Name: "conns.allow", Access: true, Risk: knob.High,
			Help: `If this list is not empty, only clients from these addresses and networks are accepted. Other clients are treated as if they were listed in "conns.deny".`}, "NETWORK", netlist.ParseNetwork),
		AllowPlain: knob.NewWordList(r, knob.Spec{Name: "conns.allow_plain", Access: true, Risk: knob.High, Acts: knob.NewConns,
			Help: `Addresses and networks that may use the client listeners without TLS although the node has a certificate, and that may send API tokens there. Loopback and the trusted proxies (--proxy-trusted) always may. Others are refused with HTTP status 403 and the code "tls_required".`}, "NETWORK", netlist.ParseNetwork),
		Deny: knob.NewWordList(r, knob.Spec{Name: "conns.deny", Access: true, Risk: knob.High,
			Help: `Clients from these addresses and networks are refused with HTTP status 403 and the reason "denied". Their open connections are closed within one heartbeat interval. The addresses of trusted proxies (--proxy-trusted) are exempt.`}, "NETWORK", netlist.ParseNetwork),
		HandshakeTimeout: r.Duration(knob.Spec{Name: "handshake.timeout", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "How long a new client may take to send its complete HTTP request."}, 10*time.Second, 500*time.Millisecond, 2*time.Minute),
		QueueWait: r.Duration(knob.Spec{Name: "handshake.queue_wait_max", Risk: knob.Medium,
			Help: `How long a login or a TLS handshake may wait for its turn while the node is busy. The client is then refused with the reason "busy" or "tls_busy". Keep this value below the connect timeouts of your clients and proxies. The client libraries wait for at least 10 s.`}, 8*time.Second, 100*time.Millisecond, time.Minute),
		HandshakesMax: r.Int(knob.Spec{Name: "handshake.pending_max", Unit: "connections", Risk: knob.Medium,
			Help: `Maximum number of connections that have not yet sent their request. Beyond this limit, the oldest is closed with the reason "handshake_pressure".`}, 8192, 16, 1<<20),
		IntervalMax: r.Duration(knob.Spec{Name: "heartbeat.interval_max", Risk: knob.Medium,
			Help: `Upper limit for the adaptive heartbeat interval, which applies to clients that connect with the "network" query parameter. When such a client's interval grows, its timeout grows by the same amount. Keep this value below the idle timeout of your proxies. A value of 0 turns adaptive heartbeats off.`}, 50*time.Second, 0, 10*time.Minute),
		ProbeTimeout: r.Duration(knob.Spec{Name: "heartbeat.probe_timeout", Risk: knob.Medium,
			Help: `When a login is refused because the user has reached "user.sessions_max", the node checks whether that user's open connections are still alive. Connections that do not respond within this time are closed with the reason "heartbeat".`}, 5*time.Second, time.Second, 10*time.Minute),
		ReconnectSpread: r.Duration(knob.Spec{Name: "reconnect.spread", Risk: knob.Medium, Acts: knob.NewConns,
			Help: `Maximum reconnect delay after a connection drops. Each client is assigned a different delay up to this value. A good value in seconds is the number of connections divided by "accept.rate_max". With a value of 0, clients reconnect within a second.`}, 0, 0, 10*time.Minute),
		ReadBytesMax: r.Bytes(knob.Spec{Name: "read.message_bytes_max", Risk: knob.Low,
			Help: `Maximum size of a client's message. A larger message closes the connection with the reason "oversize".`}, 64<<10, 128, 1<<20),
		ReadRate: r.Int(knob.Spec{Name: "read.rate_max", Unit: "messages/s", Risk: knob.Medium,
			Help: `Maximum number of messages per second from one client. A burst may have as many, and one more for each group of the connection. A message that joins a new group is not counted. A faster client is closed with the reason "read_rate". A value of 0 means no limit.`}, 200, 0, 60_000),
		ControlMax: r.Bytes(knob.Spec{Name: "queue.control_bytes_max", Risk: knob.Low,
			Help: `Maximum total size of the control frames queued for one connection. Each group of the connection adds 320 bytes to the limit. A client that exceeds this limit is closed with the reason "control".`}, 16<<10, 1<<10, 60<<10),
		BuffersMax: r.Bytes(knob.Spec{Name: "conns.buffer_bytes_max", Risk: knob.Medium,
			Help: `Limit on the memory that holds partly received requests, partly received messages and queued control frames. A connection that needs memory beyond this limit is closed with the reason "memory".`}, 256<<20, 1<<20, 8<<30),
		BroadcastRate: r.Int(knob.Spec{Name: "broadcast.rate_max", Unit: "messages/s", Risk: knob.Medium,
			Help: "Maximum number of deliveries per second for broadcasts and group messages on this node. Each loop gets an equal share, and can use two tenths of a second of it at once. A value of 0 means no limit."}, 0, 0, 100_000_000),
		BroadcastSlice: r.Int(knob.Spec{Name: "broadcast.slice", Unit: "connections", Risk: knob.Low,
			Help: "Number of connections to which an event loop sends a broadcast in one batch. Between batches, the loop checks for other work."}, 64, 1, 4096),
		SampleRTT: r.Bool(knob.Spec{Name: "stats.rtt_sample", Risk: knob.Low,
			Help: `If on, the node reads each connection's round-trip time from the kernel once per heartbeat interval. The command "pushctl top --by rtt" uses these values.`}, true),
		CloseWait: r.Duration(knob.Spec{Name: "close.wait", Risk: knob.Low,
			Help: "How long the node waits for a client to read its remaining data and confirm that the connection is closing. After this time, the node closes the socket."}, 3*time.Second, 100*time.Millisecond, time.Minute),
		CoalesceDelay: r.Duration(knob.Spec{Name: "write.coalesce_delay", Risk: knob.Medium,
			Help: "How long the node holds back a connection's messages so that it can combine them into one write. It does not wait if there is already enough data for a full write. This trades latency for fewer system calls. With a value of 0, messages are written immediately."}, 0, 0, 50*time.Millisecond),
		SlowWait: r.Duration(knob.Spec{Name: "slow.wait_max", Risk: knob.High,
			Help: `Maximum time that a message may wait in a connection's queue. If a message waits longer, the node closes the connection with the reason "slow". The node detects this within a second. With a value of 0, only the queue limits apply.`}, 0, 0, time.Hour),
		Deflate: r.Bool(knob.Spec{Name: "websocket.deflate", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "If on, the node compresses messages of 256 bytes or more for WebSocket clients that support the permessage-deflate extension. This saves bandwidth and costs CPU."}, false),
		GroupsOpen: r.Bool(knob.Spec{Name: "groups.open", Access: true, Risk: knob.Medium,
			Help: `If on, a client whose token has no "binds" claim (the list of groups that it may join) can join any group. If off, such a client belongs only to the groups that its token or the back end assigns.`}, false),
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
		return `How often the node sends a heartbeat on a waiting long-poll request, so that proxies do not close it. Clients receive this value in the "ping_ms" field of the "hello" frame.`
	}
	return `How often an idle client on the "` + p.String() + "\" transport gets a heartbeat. Clients learn this interval when they connect. If you raise it, clients that are already connected may time out and reconnect."
}

// timeoutHelp says what a silence is: only WebSocket clients answer, of the
// others nothing shows but that they take what is written to them.
func timeoutHelp(p push.Proto) string {
	switch p {
	case push.ProtoWS:
		return `If a WebSocket client neither sends nor reads anything (not even a ping) for this long, it is closed with the reason "heartbeat".`
	case push.ProtoPoll:
		return `A long-poll request is closed with the reason "heartbeat" if its socket stays full for this long while the response is written.`
	}
	return `A client on the "` + p.String() + `" transport is closed with the reason "heartbeat" if it reads nothing for this long. The node assumes that a client is not reading if the client's host does not acknowledge data or the socket is full.`
}

// SlowRound is how often each queue is looked at for slow.wait_max.
const SlowRound = time.Second
