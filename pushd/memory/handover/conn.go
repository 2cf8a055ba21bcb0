package handover

// Conn is one client connection, as it is told to the successor. Times are of the
// node's millisecond clock, which goes on. Numbers of transports, states and
// options are part of the format: what is new gets a new one.
type Conn struct {
	Socket bool // its descriptor comes along; else it came before
	Known  bool // Users, Groups and what its token allows are as they were told before
	Slot   uint32
	Gen    uint16
	Proto  uint8 // 0 handshake, 1 ws, 2 sse, 3 stream, 4 poll
	State  uint8 // 1 waits for a PROXY header, 2 for a request, 3 open, 4 closing
	Flags  Flags
	Why    string // of the end, when closing

	Peer []byte // 4 or 16 bytes
	Port uint16

	Opened, LastSeen, ReadAt, Asked uint32
	Expires                         uint32 // s of the clock; with FlagExpires
	ReadLeft, Answer                uint16
	Beats                           uint8
	Pace                            uint8 // of its heartbeat: network (2 bits), tried (1), step (5)
	Delivered, Received             uint32
	BytesOut                        uint64
	Pos                             uint32 // in the replay ring of the user
	Drops, RTT                      uint32 // RTT in µs

	In      []byte   // received and not decoded yet
	Request []byte   // the start of an API request that waits for the successor; it must be understood
	Message []byte   // parts of a client message under way
	Control []byte   // control frames that the socket has not taken yet
	Decoder []uint64 // of WebSocket frames: left, total, key, flags, text
	Deflate bool     // also in Decoder; a build without permessage-deflate refuses the connection

	Guest   bool     // must be understood, or the connection would get the rights of a token
	Users   []string // the first login first
	Groups  []string // likewise
	Binds   *string  // groups that its token lets it join, one a line; nil: the token does not say
	Logins  []string // further users that its token lets it log in
	AnyUser bool     // or all
	SID     uint64   // the push.Login of its token; builds up to 0.4.0 skip it
	Origins []byte   // why it is in each of Groups: 1 token, 2 client, 4 back end, 8 pass; older builds send none
	Seats   []byte   // its passes and member lists, in fields of package rooms
	Grants  []Grant  // by token, unless it has one token and one user; they replace Binds, Logins, AnyUser and SID

	Seq, Sent, Accounted uint32 // numbers of messages: offered, heard of, in the windows
	HeadOff              uint32 // bytes of the first message's frame, behind Sealed, that the socket has taken
	HeadLen              uint32 // with it, the length of that frame: another build may write it otherwise
	Sealed               uint8  // messages at the front whose frames are in TLS and wait for the socket
	DropWhy              string
	Queue                []Queued
	Windows              []float32 // of decay.Windows: In, Out, Bytes, Level, Peak for 1, 10, 100 s
	WindowsAt            uint32

	Mail []Mail // how far it is with stored messages, by user

	Client  string // name and version
	Network uint8  // a push.Network

	// Dialect must be understood: the connection speaks a foreign protocol, and belongs to App.
	Dialect bool
	App     string
	Profile []byte // of the user who is logged in through the dialect

	// TLS is the state of the record layer. It must be understood: without it the
	// socket is of no use.
	TLS []byte
}

// Flags are what holds for a connection.
type Flags uint32

// The flags. Their values are part of the format.
const (
	FlagResume        Flags = 1 << iota // frames carry positions
	FlagShut                            // our side of the socket is shut
	FlagClosed                          // the close frame is written or waits
	FlagKeep                            // a poll that may ask again
	FlagAnswer                          // the poll is to be answered
	FlagExpires                         // its token ends
	FlagTextPing                        // is told of pings in a control frame too
	FlagBlocked                         // the socket took no more
	FlagOffersDeflate                   // the client has offered compression; builds up to 0.3.0 ignore it
	FlagCheckUser                       // the client is pushctl check; builds up to 0.3.0 ignore it
	FlagBackEnd                         // its last request was for the API
)

// Mail is how far a connection is with the stored messages of a user.
type Mail struct {
	User     uint64 // hash of the name; 0: the groups of the connection
	At, Sent uint64 // positions in the inbox: taken from it, written
	Pos      uint32 // in the replay ring, of what was written last
	Known    bool   // At is
	Unread   bool   // there may be something behind it
	Unbound  bool   // the groups that its users follow are still to be joined
	Marks    []Mark
	Came     uint64 // how far the inbox was when the client came
	Acked    uint64 // the highest position that the client has acknowledged
}

// Mark says that the client has all up to At when it has the frame Seq.
type Mark struct {
	Seq uint32
	At  uint64
}

func (m *Mail) append(e *Enc) {
	list := append(make([]uint64, 0, 16), m.User, m.At, m.Sent, uint64(m.Pos), 0)
	for i, is := range []bool{m.Known, m.Unread, m.Unbound} {
		if is {
			list[4] |= 1 << i
		}
	}
	for _, k := range m.Marks {
		list = append(list, uint64(k.Seq), k.At)
	}
	list = append(list, m.Came)
	num := connUserMail
	if m.User == 0 {
		num = connGroupMail // builds that do not know it deliver nothing stored to groups
	}
	e.List(num, list...)
	e.Uint(connMailAcked, m.Acked)
}

func readMail(v []uint64) (m Mail) {
	if len(v) < 5 {
		return m
	}
	m = Mail{User: v[0], At: v[1], Sent: v[2], Pos: uint32(v[3]), Known: v[4]&1 != 0, Unread: v[4]&2 != 0, Unbound: v[4]&4 != 0}
	for v = v[5:]; len(v) >= 2; v = v[2:] {
		m.Marks = append(m.Marks, Mark{uint32(v[0]), v[1]})
	}
	if len(v) > 0 {
		m.Came = v[0]
	}
	return m
}

// Queued is a message that waits for a connection.
type Queued struct {
	Msg uint64 // as the record of the message names it
	Seq uint32
	Pos uint32
	At  uint32
}

// Append writes the record behind e.
func (c *Conn) Append(e *Enc) {
	e.Uint(connSlot, uint64(c.Slot))
	e.Uint(connGen, uint64(c.Gen))
	e.Uint(connProto, uint64(c.Proto))
	e.Uint(connState, uint64(c.State))
	e.Uint(connFlags, uint64(c.Flags))
	if c.Why != "" {
		e.Text(connWhy, c.Why)
	}
	e.Bytes(connPeer, c.Peer)
	e.Uint(connPort, uint64(c.Port))
	e.Uint(connOpened, uint64(c.Opened))
	e.Uint(connLastSeen, uint64(c.LastSeen))
	e.Uint(connReadAt, uint64(c.ReadAt))
	e.Uint(connAsked, uint64(c.Asked))
	e.Uint(connExpires, uint64(c.Expires))
	e.Uint(connReadLeft, uint64(c.ReadLeft))
	e.Uint(connAnswer, uint64(c.Answer))
	e.Uint(connBeats, uint64(c.Beats))
	e.Uint(connPace, uint64(c.Pace))
	e.Uint(connDelivered, uint64(c.Delivered))
	e.Uint(connReceived, uint64(c.Received))
	e.Uint(connBytesOut, c.BytesOut)
	e.Uint(connPos, uint64(c.Pos))
	e.Uint(connDrops, uint64(c.Drops))
	e.Uint(connRTT, uint64(c.RTT))
	e.Bytes(connIn, c.In)
	e.Bytes(connMessage, c.Message)
	e.Bytes(connControl, c.Control)
	e.List(connDecoder, c.Decoder...)
	for _, u := range c.Users {
		e.Text(connUser, u)
	}
	for _, g := range c.Groups {
		e.Text(connGroup, g)
	}
	if c.Binds != nil {
		e.Text(connBinds, *c.Binds)
	}
	for _, u := range c.Logins {
		e.Text(connLogin, u)
	}
	if c.AnyUser {
		e.Uint(connAnyUser, 1)
	}
	e.Uint(connSID, c.SID)
	e.Bytes(connOrigins, c.Origins)
	e.Bytes(connSeats, c.Seats)
	for i := range c.Grants {
		e.Bytes(connGrant, c.Grants[i].record())
	}
	e.Uint(connSeq, uint64(c.Seq))
	e.Uint(connSent, uint64(c.Sent))
	e.Uint(connAccounted, uint64(c.Accounted))
	e.Uint(connHeadOff, uint64(c.HeadOff))
	e.Uint(connHeadLen, uint64(c.HeadLen))
	if c.Socket {
		e.Uint(connSocket, 1)
	}
	e.Uint(connSealed, uint64(c.Sealed))
	if c.Known {
		e.Uint(connKnown, 1)
	}
	if c.DropWhy != "" {
		e.Text(connDropWhy, c.DropWhy)
	}
	for _, q := range c.Queue {
		e.List(connQueued, q.Msg, uint64(q.Seq), uint64(q.Pos), uint64(q.At))
	}
	if len(c.Windows) > 0 {
		e.Floats(connWindows, c.Windows...)
		e.Uint(connWindowsAt, uint64(c.WindowsAt))
	}
	for i := range c.Mail {
		c.Mail[i].append(e)
	}
	if c.Client != "" {
		e.Text(connClient, c.Client)
	}
	e.Uint(connNetwork, uint64(c.Network))
	if c.Dialect {
		e.Text(connApp, c.App)
		e.Bytes(connProfile, c.Profile)
		e.Uint(connDialect, 1)
	}
	e.Bytes(connTLS, c.TLS)
	e.Bytes(connRequest, c.Request)
	if c.Guest {
		e.Uint(connGuest, 1)
	}
	if c.Deflate {
		e.Uint(connDeflate, 1)
	}
}

// Read fills c from a record, of which it keeps parts. With ErrUnknown all that this
// build knows is there.
func (c *Conn) Read(record []byte) error {
	*c = Conn{Users: c.Users[:0], Groups: c.Groups[:0], Logins: c.Logins[:0], Queue: c.Queue[:0], Decoder: c.Decoder[:0], Windows: c.Windows[:0], Mail: c.Mail[:0]}
	var unknown error
	f := Read(record)
	for f.Next() {
		if c.field(&f); f.Err != nil {
			unknown, f.Err = f.Err, nil
		}
	}
	if f.Err != nil {
		return f.Err
	}
	return unknown
}

func (c *Conn) field(f *Fields) {
	small := uint32(f.Uint)
	switch f.Num {
	case connSlot:
		c.Slot = small
	case connGen:
		c.Gen = uint16(small)
	case connProto:
		c.Proto = uint8(small)
	case connState:
		c.State = uint8(small)
	case connFlags:
		c.Flags = Flags(small)
	case connWhy:
		c.Why = f.Text()
	case connPeer:
		c.Peer = f.Raw
	case connPort:
		c.Port = uint16(small)
	case connOpened:
		c.Opened = small
	case connLastSeen:
		c.LastSeen = small
	case connReadAt:
		c.ReadAt = small
	case connAsked:
		c.Asked = small
	case connExpires:
		c.Expires = small
	case connReadLeft:
		c.ReadLeft = uint16(small)
	case connAnswer:
		c.Answer = uint16(small)
	case connBeats:
		c.Beats = uint8(small)
	case connPace:
		c.Pace = uint8(small)
	case connDelivered:
		c.Delivered = small
	case connReceived:
		c.Received = small
	case connBytesOut:
		c.BytesOut = f.Uint
	case connPos:
		c.Pos = small
	case connDrops:
		c.Drops = small
	case connRTT:
		c.RTT = small
	case connIn:
		c.In = f.Raw
	case connMessage:
		c.Message = f.Raw
	case connControl:
		c.Control = f.Raw
	case connDecoder:
		c.Decoder = f.List(c.Decoder)
	case connUser:
		c.Users = append(c.Users, f.Text())
	case connGroup:
		c.Groups = append(c.Groups, f.Text())
	case connBinds:
		c.Binds = new(f.Text())
	case connLogin:
		c.Logins = append(c.Logins, f.Text())
	case connAnyUser:
		c.AnyUser = f.Uint != 0
	case connSID:
		c.SID = f.Uint
	case connSeats:
		c.Seats = f.Raw
	case connOrigins:
		c.Origins = f.Raw
	case connGrant:
		var g Grant
		g, f.Err = readGrant(f.Raw)
		c.Grants = append(c.Grants, g)
	default:
		c.queueField(f)
	}
}

func (c *Conn) queueField(f *Fields) {
	small := uint32(f.Uint)
	switch f.Num {
	case connSeq:
		c.Seq = small
	case connSent:
		c.Sent = small
	case connAccounted:
		c.Accounted = small
	case connHeadOff:
		c.HeadOff = small
	case connDropWhy:
		c.DropWhy = f.Text()
	case connQueued:
		var v [8]uint64
		f.List(v[:0])
		c.Queue = append(c.Queue, Queued{v[0], uint32(v[1]), uint32(v[2]), uint32(v[3])})
	case connWindows:
		c.Windows = append(c.Windows, make([]float32, 15)...)
		f.Floats(c.Windows)
	case connWindowsAt:
		c.WindowsAt = small
	case connHeadLen:
		c.HeadLen = small
	case connSocket:
		c.Socket = f.Uint != 0
	case connSealed:
		c.Sealed = uint8(small)
	case connKnown:
		c.Known = f.Uint != 0
	case connUserMail, connGroupMail:
		c.Mail = append(c.Mail, readMail(f.List(nil)))
	case connMailAcked: // follows the field of its mailbox
		if len(c.Mail) > 0 {
			c.Mail[len(c.Mail)-1].Acked = f.Uint
		}
	case connClient:
		c.Client = f.Text()
	case connNetwork:
		c.Network = uint8(f.Uint)
	case connApp:
		c.App = f.Text()
	case connProfile:
		c.Profile = f.Raw
	case connDialect:
		c.Dialect = f.Uint != 0
	case connRequest:
		c.Request = f.Raw
	case connTLS:
		c.TLS = f.Raw
	case connGuest:
		c.Guest = true
	case connDeflate:
		c.Deflate = true
	default:
		f.Skip()
	}
}
