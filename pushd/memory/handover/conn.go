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
	Message []byte   // parts of a client message under way
	Control []byte   // control frames that the socket has not taken yet
	Decoder []uint64 // of WebSocket frames: left, total, key, flags, text
	Deflate bool     // also in Decoder; a build without permessage-deflate refuses the connection

	Users   []string // the first login first
	Groups  []string // likewise
	Binds   *string  // groups that its token lets it join, one a line; nil: the token does not say
	Logins  []string // further users that its token lets it log in
	AnyUser bool     // or all
	Origins []byte   // why it is in each of Groups: 1 token, 2 client, 4 back end, 8 pass; older builds send none
	Seats   []byte   // its passes and member lists, in fields of package rooms
	Grants  []Grant  // by token, unless it has one token and one user; they replace Binds, Logins and AnyUser

	Seq, Sent, Accounted uint32 // numbers of messages: offered, heard of, in the windows
	HeadOff              uint32 // bytes of the first message's frame, behind Sealed, that the socket has taken
	HeadLen              uint32 // with it, the length of that frame: another build may write it otherwise
	Sealed               uint8  // messages at the front whose frames are in TLS and wait for the socket
	DropWhy              string
	Queue                []Queued
	Windows              []float32 // of decay.Windows: In, Out, Bytes, Level, Peak for 1, 10, 100 s
	WindowsAt            uint32

	Mail []Mail // how far it is with stored messages, by user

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
	FlagResume   Flags = 1 << iota // frames carry positions
	FlagShut                       // our side of the socket is shut
	FlagClosed                     // the close frame is written or waits
	FlagKeep                       // a poll that may ask again
	FlagAnswer                     // the poll is to be answered
	FlagExpires                    // its token ends
	FlagTextPing                   // is told of pings in a control frame too
	FlagBlocked                    // the socket took no more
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
	num := 44
	if m.User == 0 {
		num = 45 // builds that do not know it deliver nothing stored to groups
	}
	e.List(num, list...)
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
	e.Uint(1, uint64(c.Slot))
	e.Uint(2, uint64(c.Gen))
	e.Uint(3, uint64(c.Proto))
	e.Uint(4, uint64(c.State))
	e.Uint(5, uint64(c.Flags))
	if c.Why != "" {
		e.Text(6, c.Why)
	}
	e.Bytes(7, c.Peer)
	e.Uint(8, uint64(c.Port))
	e.Uint(9, uint64(c.Opened))
	e.Uint(10, uint64(c.LastSeen))
	e.Uint(11, uint64(c.ReadAt))
	e.Uint(12, uint64(c.Asked))
	e.Uint(13, uint64(c.Expires))
	e.Uint(14, uint64(c.ReadLeft))
	e.Uint(15, uint64(c.Answer))
	e.Uint(16, uint64(c.Beats))
	e.Uint(46, uint64(c.Pace))
	e.Uint(17, uint64(c.Delivered))
	e.Uint(18, uint64(c.Received))
	e.Uint(19, c.BytesOut)
	e.Uint(20, uint64(c.Pos))
	e.Uint(21, uint64(c.Drops))
	e.Uint(22, uint64(c.RTT))
	e.Bytes(23, c.In)
	e.Bytes(24, c.Message)
	e.Bytes(25, c.Control)
	e.List(26, c.Decoder...)
	for _, u := range c.Users {
		e.Text(27, u)
	}
	for _, g := range c.Groups {
		e.Text(28, g)
	}
	if c.Binds != nil {
		e.Text(29, *c.Binds)
	}
	for _, u := range c.Logins {
		e.Text(30, u)
	}
	if c.AnyUser {
		e.Uint(31, 1)
	}
	e.Bytes(50, c.Origins)
	e.Bytes(60, c.Seats)
	for i := range c.Grants {
		e.Bytes(51, c.Grants[i].record())
	}
	e.Uint(32, uint64(c.Seq))
	e.Uint(33, uint64(c.Sent))
	e.Uint(34, uint64(c.Accounted))
	e.Uint(35, uint64(c.HeadOff))
	e.Uint(40, uint64(c.HeadLen))
	if c.Socket {
		e.Uint(41, 1)
	}
	e.Uint(42, uint64(c.Sealed))
	if c.Known {
		e.Uint(43, 1)
	}
	if c.DropWhy != "" {
		e.Text(36, c.DropWhy)
	}
	for _, q := range c.Queue {
		e.List(37, q.Msg, uint64(q.Seq), uint64(q.Pos), uint64(q.At))
	}
	if len(c.Windows) > 0 {
		e.Floats(38, c.Windows...)
		e.Uint(39, uint64(c.WindowsAt))
	}
	for i := range c.Mail {
		c.Mail[i].append(e)
	}
	if c.Dialect {
		e.Text(70, c.App)
		e.Bytes(71, c.Profile)
		e.Uint(Must+10, 1)
	}
	e.Bytes(Must, c.TLS)
	if c.Deflate {
		e.Uint(Must+1, 1)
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
	case 1:
		c.Slot = small
	case 2:
		c.Gen = uint16(small)
	case 3:
		c.Proto = uint8(small)
	case 4:
		c.State = uint8(small)
	case 5:
		c.Flags = Flags(small)
	case 6:
		c.Why = f.Text()
	case 7:
		c.Peer = f.Raw
	case 8:
		c.Port = uint16(small)
	case 9:
		c.Opened = small
	case 10:
		c.LastSeen = small
	case 11:
		c.ReadAt = small
	case 12:
		c.Asked = small
	case 13:
		c.Expires = small
	case 14:
		c.ReadLeft = uint16(small)
	case 15:
		c.Answer = uint16(small)
	case 16:
		c.Beats = uint8(small)
	case 46:
		c.Pace = uint8(small)
	case 17:
		c.Delivered = small
	case 18:
		c.Received = small
	case 19:
		c.BytesOut = f.Uint
	case 20:
		c.Pos = small
	case 21:
		c.Drops = small
	case 22:
		c.RTT = small
	case 23:
		c.In = f.Raw
	case 24:
		c.Message = f.Raw
	case 25:
		c.Control = f.Raw
	case 26:
		c.Decoder = f.List(c.Decoder)
	case 27:
		c.Users = append(c.Users, f.Text())
	case 28:
		c.Groups = append(c.Groups, f.Text())
	case 29:
		c.Binds = new(f.Text())
	case 30:
		c.Logins = append(c.Logins, f.Text())
	case 31:
		c.AnyUser = f.Uint != 0
	case 60:
		c.Seats = f.Raw
	case 50:
		c.Origins = f.Raw
	case 51:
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
	case 32:
		c.Seq = small
	case 33:
		c.Sent = small
	case 34:
		c.Accounted = small
	case 35:
		c.HeadOff = small
	case 36:
		c.DropWhy = f.Text()
	case 37:
		var v [8]uint64
		f.List(v[:0])
		c.Queue = append(c.Queue, Queued{v[0], uint32(v[1]), uint32(v[2]), uint32(v[3])})
	case 38:
		c.Windows = append(c.Windows, make([]float32, 15)...)
		f.Floats(c.Windows)
	case 39:
		c.WindowsAt = small
	case 40:
		c.HeadLen = small
	case 41:
		c.Socket = f.Uint != 0
	case 42:
		c.Sealed = uint8(small)
	case 43:
		c.Known = f.Uint != 0
	case 44, 45:
		c.Mail = append(c.Mail, readMail(f.List(nil)))
	case 70:
		c.App = f.Text()
	case 71:
		c.Profile = f.Raw
	case Must + 10:
		c.Dialect = f.Uint != 0
	case Must:
		c.TLS = f.Raw
	case Must + 1:
		c.Deflate = true
	default:
		f.Skip()
	}
}
