package handover

// Conn is one client connection, as the successor gets it. Times are on the node's millisecond clock, which continues.
// The numbers of transports, states and options are part of the format. Fields from Must on must be understood.
//
//handover:record 1-16,46,17-31,74,80,81,50,60,51,32-35,40-43,36-39,44,72,73,70,71,1010,1000,1011,1012,1001
type Conn struct {
	Parts `handover:"parts"` // a plain field needs only a number in its part's state, and no entry here

	Socket bool   `handover:"41"` // its descriptor comes along; else it came before
	Known  bool   `handover:"43"` // Users, Groups and the rights are the same as in the previous record
	Slot   uint32 `handover:"1"`
	Proto  uint8  `handover:"3"` // 0 handshake, 1 ws, 2 sse, 3 stream, 4 poll
	State  uint8  `handover:"4"` // 1 waits for a PROXY header, 2 for a request, 3 open, 4 closing
	Flags  Flags  `handover:"5"`
	Why    string `handover:"6,omitempty"` // the reason for closing
	Peer   []byte `handover:"7"`           // 4 or 16 bytes
	Asked  uint32 `handover:"12"`          // the oldest ping without a pong, or the start of a login's wait

	BytesOut uint64 `handover:"19"`
	Drops    uint32 `handover:"21"`
	RTT      uint32 `handover:"22"` // µs

	In      []byte   `handover:"23"`   // received and not decoded yet
	Request []byte   `handover:"1011"` // the start of an API request that waits for the successor
	Message []byte   `handover:"24"`   // the fragments of an incomplete message
	Control []byte   `handover:"25"`   // control frames that the socket has not taken yet
	Decoder []uint64 `handover:"26"`   // of WebSocket frames: left, total, key, flags, text
	Deflate bool     `handover:"1001"` // also in Decoder; a build without permessage-deflate refuses the connection

	Guest   bool     `handover:"1012"` // a build that skipped it would give the connection the rights of a token
	Users   []string `handover:"27"`   // the first login first
	Groups  []string `handover:"28"`   // likewise
	Binds   *string  `handover:"29"`   // groups that its token lets it join, one a line; nil: the token does not say
	SID     uint64   `handover:"74"`   // the push.Login of its token
	Issued  int64    `handover:"80"`   // of its token, in µs since 1970
	Key     uint64   `handover:"81"`   // that has signed its token
	Origins []byte   `handover:"50"`   // why it is in each of Groups: 1 token, 2 client, 4 back end, 8 pass
	Seats   []byte   `handover:"60"`   // its passes and member lists, as a record of package rooms
	Grants  []Grant  `handover:"51"`   // by token, unless it has one token and one user; they replace Binds and SID

	HeadLen   uint32    `handover:"40"` // the length of a partly written frame, which another build may write differently
	DropWhy   string    `handover:"36,omitempty"`
	Queue     []Queued  `handover:"37"`
	Sums      []uint64  `handover:"97"` // of the messages in Queue, without trailing zeros; see wire.Frame
	Windows   []float32 `handover:"38"` // In, Out, Bytes, Level, Peak, Age and Lost for 1, 10 and 100 s
	WindowsAt uint32    `handover:"39"`

	Mail []Mail `handover:"44+45+55+99,custom"` // the positions in the store, by user

	InSum []uint64 `handover:"96"` // its position in each group, the last joined first; see router.Members.Positions

	Proof string `handover:"98,omitempty"` // see wire.Proof

	Refusals []Refusal `handover:"90"` // subscriptions that it lacks

	Client  string `handover:"72,omitempty"` // name and version
	Network uint8  `handover:"73"`           // a push.Network

	Dialect bool   `handover:"1010"` // the connection speaks a foreign protocol, and belongs to App
	App     string `handover:"70,if=Dialect"`
	Profile []byte `handover:"71,if=Dialect"` // of the user who is logged in through the dialect

	TLS []byte `handover:"1000"` // the state of the record layer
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
	FlagOffersDeflate                   // the client has offered compression
	FlagCheckUser                       // the client is pushctl check
	FlagBackEnd                         // its last request was for the API
	FlagAllPositions                    // the client has sent ?gpos=
	FlagReports                         // the client reports its failures
	FlagReceipts                        // the client sends receipts
)

// Refusal is a subscription that a connection was refused.
//
//handover:record
type Refusal struct {
	Group  string `handover:"1"`
	Reason string `handover:"2"`
	At     uint32 `handover:"3"` // ms clock
}

// Queued is a message that waits for a connection.
//
//handover:list
type Queued struct {
	Msg uint64 // as the record of the message names it
	Seq uint32
	Pos uint32
	At  uint32
}

// Read is Decode for a Conn that is reused. It keeps the memory of the slices.
func (c *Conn) Read(record []byte) error {
	*c = Conn{Users: c.Users[:0], Groups: c.Groups[:0], Queue: c.Queue[:0], Decoder: c.Decoder[:0], Windows: c.Windows[:0], Mail: c.Mail[:0]}
	return c.Decode(record)
}

// Grant is the rights that one token gives a connection.
//
//handover:record
type Grant struct {
	Subject   string   `handover:"1"`
	Users     []string `handover:"2"` // logged in with the token
	Groups    []string `handover:"3"` // its claim
	Logins    []string `handover:"4"`
	Binds     *string  `handover:"5"` // as in Conn
	AnyUser   bool     `handover:"6"`
	Expires   uint32   `handover:"7"`           // s of the clock; all bits set: never
	Publishes *string  `handover:"8"`           // like Binds
	Info      string   `handover:"9,omitempty"` // JSON
	SID       uint64   `handover:"10"`          // as in Conn
	Issued    int64    `handover:"11"`          // likewise
	Key       uint64   `handover:"12"`          // likewise
}
