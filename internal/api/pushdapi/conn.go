package pushdapi

import (
	"time"
)

// Estimate is a time in seconds with its uncertainty.
type Estimate struct {
	// State is "none" (nothing queued), "known", "growing" (never drains at
	// this rate) or "unsure" (the evidence does not decide).
	State   string  `json:"state"`
	Seconds float64 `json:"seconds,omitempty"`
	Low     float64 `json:"low,omitempty"`
	High    float64 `json:"high,omitempty"`
	// Growth is messages per second when growing, CapSeconds the time until
	// the queue's limit is reached.
	Growth     float64 `json:"growth,omitempty"`
	CapSeconds float64 `json:"cap_seconds,omitempty"`
}

// ConnRow is one line of top.
type ConnRow struct {
	Conn       string   `json:"conn"`
	User       string   `json:"user"`
	Proto      string   `json:"proto"`
	AgeSeconds float64  `json:"age_seconds"`
	Queued     int64    `json:"queued"`
	Bytes      int64    `json:"bytes"`
	In         float64  `json:"in"`  // messages per second offered, in the asked window
	Out        float64  `json:"out"` // messages per second written
	BytesOut   float64  `json:"bytes_out"`
	Peak       float64  `json:"peak"`
	Wait       Estimate `json:"wait"` // the age at which the client gets its messages, wherever they wait
	Drain      Estimate `json:"drain"`
	Drops      uint64   `json:"drops"`
	RTTSeconds float64  `json:"rtt_seconds,omitempty"` // smoothed RTT at the last heartbeat sweep, 0 if not sampled
	// LateSeconds is how long ago what the client reads now was written: the
	// time that its answer to a ping took, or has been due. Wait is at least
	// as long. 0 for clients that answer nothing (SSE, stream, poll).
	LateSeconds float64 `json:"late_seconds,omitempty"`
	// UnackedBytes have left the queue, and wait in the kernel or the network. UnackedSeconds is a lower limit for
	// the age of the oldest, and for Wait. Both are 0 while the client's host acknowledges within a second.
	UnackedBytes   int64   `json:"unacked_bytes,omitempty"`
	UnackedSeconds float64 `json:"unacked_seconds,omitempty"`

	Lost float64 `json:"lost,omitempty"` // messages per second; see Service

	SilentSeconds float64 `json:"silent_seconds,omitempty"` // for how long the client has not answered

	HandledSeconds float64 `json:"handled_seconds,omitempty"` // see Service.Handled
}

// WaitingBytes returns the bytes in the queue, the kernel and the network.
func (r *ConnRow) WaitingBytes() int64 { return r.Bytes + r.UnackedBytes }

// UserConn is a connection of a user.
type UserConn struct {
	ConnRow
	Groups []string `json:"groups,omitempty"`
}

// Top is the answer to a top query.
type Top struct {
	Node        string    `json:"node"`
	At          time.Time `json:"at"`
	By          string    `json:"by"`
	Window      int       `json:"window"` // seconds
	Connections int64     `json:"connections"`
	WithQueue   int64     `json:"with_queue"`
	Scanned     int64     `json:"scanned"`
	TookSeconds float64   `json:"took_seconds"`
	Rows        []ConnRow `json:"rows"`
	Links       []Link    `json:"links,omitempty"` // to other nodes, for which messages wait too

	Matched *int64   `json:"matched,omitempty"` // connections that pass all filters; only with a selection or grouping
	Buckets []Bucket `json:"buckets,omitempty"` // instead of Rows, with TopQuery.GroupBy
}

// TCP is what the kernel says of one socket (TCP_INFO), shares over the
// socket's life unless said otherwise.
type TCP struct {
	State             string  `json:"state"`
	RTTSeconds        float64 `json:"rtt_seconds"`
	RTTVarSeconds     float64 `json:"rtt_var_seconds"`
	Retransmits       uint32  `json:"retransmits"`
	Needless          uint32  `json:"needless_retransmits"` // of them: the client's host had the segment already
	SegmentsOut       uint32  `json:"segments_out"`
	Lost              uint32  `json:"lost"`
	CongestionWindow  uint32  `json:"congestion_window"`
	UnsentBytes       uint32  `json:"unsent_bytes"`              // in the socket, not yet on the wire
	RecentSegments    uint32  `json:"recent_segments,omitempty"` // in about the last 20 s, if PacketLoss counts the socket as lossy
	RecentLost        uint32  `json:"recent_lost,omitempty"`
	UnackedSegments   uint32  `json:"unacked_segments"`
	BusySeconds       float64 `json:"busy_seconds"`
	RwndLimited       float64 `json:"rwnd_limited_seconds"`
	SndbufLimited     float64 `json:"sndbuf_limited_seconds"`
	SendBufferBytes   uint32  `json:"send_buffer_bytes"` // queued in the kernel (SIOCOUTQ)
	LastReceivedAgo   float64 `json:"last_received_ago_seconds"`
	LastAckAgo        float64 `json:"last_ack_ago_seconds"`
	LastSentAgo       float64 `json:"last_sent_ago_seconds"`
	AckedBytes        uint64  `json:"acked_bytes"`
	DeliveryRateBytes uint64  `json:"delivery_rate_bytes"`
	Probes            uint8   `json:"probes"` // unanswered zero-window or keep-alive probes
}

// Conn is one connection explained.
type Conn struct {
	ConnRow
	Node          string   `json:"node"`
	Users         []string `json:"users"`
	Groups        []string `json:"groups"`
	Peer          string   `json:"peer"`
	Local         string   `json:"local,omitempty"`
	State         string   `json:"state"` // handshake, open, draining, closing
	LastSeenAgo   float64  `json:"last_seen_ago_seconds"`
	Rates         ConnRate `json:"rates"`
	QueueLimit    int64    `json:"queue_limit"`
	QueueBytesMax int64    `json:"queue_bytes_max"`
	OldestSeconds float64  `json:"oldest_seconds"`
	Totals        struct {
		Offered   uint64 `json:"offered"`
		Delivered uint64 `json:"delivered"`
		BytesOut  uint64 `json:"bytes_out"`
		Received  uint64 `json:"received"`
	} `json:"totals"`
	// DroppedBy is that of UserInfo, of the user: no figure of the connection
	// holds these messages.
	DroppedBy map[string]uint64 `json:"dropped_by,omitempty"`
	// DrainBy and WaitBy are the estimates of each window: "1s", "10s", "100s".
	WaitBy  map[string]Estimate `json:"wait_by"`
	DrainBy map[string]Estimate `json:"drain_by"`
	TCP     *TCP                `json:"tcp,omitempty"` // nil when the socket could not be asked
	TLS     *ConnTLS            `json:"tls,omitempty"` // nil: plain, or not agreed yet
	// TCPRecent are the limits as a share (0..1) of the time since the
	// previous look at this socket, at most some seconds ago.
	TCPRecent *TCPShare `json:"tcp_recent,omitempty"`
	LoopTurn  float64   `json:"loop_turn_p99_seconds"` // of the owning loop
	// NodeStandstill is the longest time of the last 10 to 20 s in which the node
	// did not run though it had to, and no connection got anything.
	NodeStandstill float64 `json:"node_standstill_max_seconds"`
	Cause          Cause   `json:"cause"`
	Labels

	Service *Service `json:"service,omitempty"`
	Harms   []Harm   `json:"harms,omitempty"` // empty while the connection is served

	// TimeoutSeconds is about the time until the node closes a connection that stays silent.
	TimeoutSeconds float64 `json:"timeout_seconds,omitempty"`
}

// ConnTLS is what client and node have agreed on.
type ConnTLS struct {
	Version string `json:"version"` // 1.2, 1.3
	Suite   string `json:"suite"`
	Resumed bool   `json:"resumed"` // by a session ticket
}

// TCPShare says what the sending side waited for during OverSeconds.
type TCPShare struct {
	OverSeconds   float64 `json:"over_seconds"`
	Busy          float64 `json:"busy"`
	RwndLimited   float64 `json:"rwnd_limited"`
	SndbufLimited float64 `json:"sndbuf_limited"`
	Retransmits   float64 `json:"retransmits"` // of segments sent
}

// ConnRate is each quantity in each window.
type ConnRate struct {
	In    Windows `json:"in"`
	Out   Windows `json:"out"`
	Bytes Windows `json:"bytes"`
	Level Windows `json:"level"`
	Peak  Windows `json:"peak"`
}

// Cause names who makes a connection slow.
type Cause struct {
	// Kind is "healthy", "client" (does not read), "network", "publisher"
	// (bursts beyond what the connection takes), "node" or "unsure".
	Kind     string   `json:"kind"`
	Sentence string   `json:"sentence"`
	Evidence []string `json:"evidence"`
	Try      []Hint   `json:"try,omitempty"`
}

// Hint is a next command and what it is for.
type Hint struct {
	What    string `json:"what"`
	Command string `json:"command"`
}

// ClosedRow is a connection that is gone.
type ClosedRow struct {
	Conn       string    `json:"conn"`
	User       string    `json:"user"`
	Proto      string    `json:"proto"`
	Peer       string    `json:"peer"`
	Reason     string    `json:"reason"`
	Detail     string    `json:"detail,omitempty"`
	At         time.Time `json:"at"`
	AgeSeconds float64   `json:"age_seconds"`
	Delivered  uint64    `json:"delivered"`
	Received   uint64    `json:"received"`
	Drops      uint64    `json:"drops"`
	Queued     int64     `json:"queued"` // left in the queue, dropped with reason closed
	QueuedB    int64     `json:"queued_bytes"`
	In10       float64   `json:"in_10s"`
	Out10      float64   `json:"out_10s"`
	Peak100    float64   `json:"peak_100s"`
	RTTSeconds float64   `json:"rtt_seconds,omitempty"`
	Labels
	Groups []string `json:"groups,omitempty"` // at most 32

	// Refused is set if the client never got a session. ClaimedUser is the unverified user that such a client named.
	Refused     bool   `json:"refused,omitempty"`
	ClaimedUser string `json:"claimed_user,omitempty"`
}

// TraceEvent is one line of trace.
type TraceEvent struct {
	Node  string    `json:"node,omitempty"`
	At    time.Time `json:"at"`
	Conn  string    `json:"conn,omitempty"`
	User  string    `json:"user"`
	Event string    `json:"event"` // publish, arrive, open, offer, write, drop, up, stall, resume, close, lost
	Seq   uint32    `json:"seq,omitempty"`
	ID    string    `json:"id,omitempty"`
	Bytes int       `json:"bytes,omitempty"`
	Queue int64     `json:"queue,omitempty"`
	Note  string    `json:"note,omitempty"`
}
