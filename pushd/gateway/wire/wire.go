// Package wire turns client bytes into requests, and messages
// into frames. It is pure: no I/O, no goroutines, no clock. The transports are
// its subpackages (ws, sse, stream), which share one frame model;
// proxy reads the header that a load balancer puts before the first
// request.
package wire

import (
	"cmp"
	"math/bits"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Frame is one data frame offered to one connection:
//
//	{"seq":N,["pos":"EPOCH-N",]TAIL
//
// Tail is encoded once per message and shared by all connections. It ends with
// the closing brace and holds no raw CR or LF.
type Frame struct {
	Seq   uint32 // number of the frame on its connection, from 1
	Pos   uint32 // number of the message for its user, from 1; 0: no pos field
	Epoch string // of the node's start; used only when Pos is not 0
	Tail  []byte

	Stored uint64 // position in the inbox; 0 none. With one there is a pos field too
	Groups uint64 // the same for stored messages to groups
	Came   uint64 // see Pos
	Owner  uint32 // see Pos
	Sum    uint64 // of the positions in groups; 0 none. With one there is a pos field too
	Proof  Proof
}

// placed tells that a frame has a position.
func (f *Frame) placed() bool { return f.Pos != 0 || f.Stored != 0 || f.Groups != 0 || f.Sum != 0 }

// Position is that of a frame which has one, without its sum.
func (f *Frame) Position() Pos {
	return Pos{f.Epoch, f.Pos, f.Stored, f.Groups, f.Came, f.Owner, f.Proof}
}

// SetPosition gives the frame a position of its own epoch.
func (f *Frame) SetPosition(p Pos) {
	f.Pos, f.Stored, f.Groups, f.Came, f.Owner = p.N, p.Stored, p.Groups, p.Came, p.Owner
}

// AppendPos appends the position of a frame which has one.
func (f *Frame) AppendPos(dst []byte) []byte {
	return f.Position().appendRest(appendEpoch(dst, f.Epoch, f.Sum))
}

// PosLen is the length of a frame's position; 0 if it has none.
func (f *Frame) PosLen() int {
	if !f.placed() {
		return 0
	}
	n := len(f.Epoch) + len(f.Proof) + 1 + digits(uint64(f.Pos))
	if f.Sum != 0 {
		n += push.EpochLen - len(f.Epoch)
	}
	if f.Position().owned() {
		n += push.OwnerLen
	}
	for _, v := range told([]uint64{f.Stored, f.Groups, f.Came}) {
		n += 1 + digits(v)
	}
	return n
}

// Codec is one transport's encoding. All methods append to dst and return the
// longer slice. Head and Ping allocate nothing when dst has room.
type Codec interface {
	// Hello is the response head (101 or 200). Control frames are not in it.
	Hello(dst []byte, r *Request) []byte
	// Head is everything before f.Tail of one data frame; foot is everything
	// after it, at most 4 bytes.
	Head(dst []byte, f *Frame) (head []byte, foot string)
	// Control is one whole control frame of type typ. json is one object
	// without raw CR or LF; pos is
	// the position in it, empty for none.
	Control(dst []byte, typ, pos string, json []byte) []byte
	// Ping asks the client, or the path to it, for a sign of life.
	Ping(dst []byte) []byte
	// Close is the polite end: a Close frame on ws, otherwise a close event and
	// the last chunk of the response. Nothing may be written after it.
	Close(dst []byte, r push.CloseReason) []byte
}

// HeadMax bounds, in bytes, what Head puts before a tail on any transport, for
// an epoch of at most EpochMax bytes.
const HeadMax = 288 + 2*ProofMax

const (
	seqKey = `{"seq":`
	posKey = `"pos":"`
)

// AppendDataHead appends the part of a data frame's JSON that precedes f.Tail.
func AppendDataHead(dst []byte, f *Frame) []byte {
	dst = append(dst, seqKey...)
	dst = strconv.AppendUint(dst, uint64(f.Seq), 10)
	dst = append(dst, ',')
	if !f.placed() {
		return dst
	}
	dst = append(dst, posKey...)
	dst = f.AppendPos(dst)
	return append(dst, '"', ',')
}

// DataHeadLen is the number of bytes that AppendDataHead appends.
func DataHeadLen(f *Frame) int {
	n := len(seqKey) + digits(uint64(f.Seq)) + len(",")
	if pos := f.PosLen(); pos != 0 {
		n += len(posKey) + pos + len(`",`)
	}
	return n
}

func digits(n uint64) int {
	d := 1
	for ; n >= 10; n /= 10 {
		d++
	}
	return d
}

// EpochMax bounds the epoch of a position, in bytes.
const EpochMax = 16

// Append appends "EPOCH[OWNER][PROOF]-N-STORED-GROUPS-CAME", without zeros at the end but for N.
func (p Pos) Append(dst []byte) []byte { return p.appendRest(append(dst, p.Epoch...)) }

func (p Pos) appendRest(dst []byte) []byte {
	if p.owned() {
		for unit := uint32(owners / 36); unit > 0; unit /= 36 {
			dst = append(dst, base36[p.Owner/unit%36])
		}
	}
	dst = append(dst, p.Proof...)
	dst = strconv.AppendUint(append(dst, '-'), uint64(p.N), 10)
	for _, v := range told([]uint64{p.Stored, p.Groups, p.Came}) {
		dst = strconv.AppendUint(append(dst, '-'), v, 10)
	}
	return dst
}

func told(v []uint64) []uint64 {
	for len(v) > 0 && v[len(v)-1] == 0 {
		v = v[:len(v)-1]
	}
	return v
}

// Pos is a position: what a client has had.
type Pos struct {
	Epoch  string // of the node that counts N; see also SumOf
	N      uint32 // messages to its user that are not stored
	Stored uint64 // up to where it has those that are; 0 unknown
	Groups uint64 // the same for its groups
	Came   uint64 // while one of these two is unknown: how far the inbox was when the client came
	// Owner is the tag of the user whose stored messages the position counts; 0 unknown. It is
	// written as part of the epoch, where older nodes accept it.
	Owner uint32
	Proof Proof
}

const (
	base36 = "0123456789abcdefghijklmnopqrstuvwxyz"
	owners = 36 * 36 * 36 * 36 * 36 * 36 // tags of push.OwnerLen characters
)

// OwnerOf returns the tag for the hash of a user's name. It prevents mix-ups and is no secret.
func OwnerOf(hash uint64) uint32 { return 1 + uint32(hash%(owners-1)) }

// owned reports whether the position is written with its owner: only stored parts need one.
func (p Pos) owned() bool { return p.Owner != 0 && p.Stored|p.Groups|p.Came != 0 }

// Foreign reports whether the position is known to belong to another user than owner.
func (p Pos) Foreign(owner uint32) bool { return p.Owner != 0 && p.Owner != owner }

// ParsePos reads what Append writes: an epoch of 1 to EpochMax characters
// of [0-9a-z], a dash, and decimal numbers without leading zeros, of which the last is
// not 0 unless it is the first. N is good as 0: it stands before the first message of
// its epoch.
func ParsePos(s string) (p Pos, ok bool) {
	parts := strings.SplitN(s, "-", 6)
	var proof Proof
	parts[0], proof, ok = cutProof(parts[0])
	if !ok || len(parts) < 2 || len(parts) > 5 || parts[0] == "" || len(parts[0]) > EpochMax {
		return p, false
	}
	for _, c := range []byte(parts[0]) {
		if (c < '0' || c > '9') && (c < 'a' || c > 'z') {
			return p, false
		}
	}
	var v [4]uint64
	for i, part := range parts[1:] {
		bits := 64
		if i == 0 {
			bits = 32
		}
		if v[i], ok = parseNumber(part, bits); !ok {
			return p, false
		}
	}
	if last := len(parts) - 2; last > 0 && v[last] == 0 {
		return p, false
	}
	p = Pos{Epoch: parts[0], N: uint32(v[0]), Stored: v[1], Groups: v[2], Came: v[3], Proof: proof}
	if cut := len(p.Epoch) - push.OwnerLen; len(parts) > 2 && len(p.Epoch) > push.EpochLen {
		if owner, _ := strconv.ParseUint(p.Epoch[cut:], 36, 32); owner != 0 {
			p.Epoch, p.Owner = p.Epoch[:cut], uint32(owner)
		}
	}
	return p, true
}

func parseNumber(s string, bits int) (n uint64, ok bool) {
	if s == "" || s[0] == '+' || s[0] == '0' && len(s) > 1 {
		return 0, false
	}
	n, err := strconv.ParseUint(s, 10, bits)
	return n, err == nil
}

// newest is the later of two positions. Of which that cannot be said, it is the
// first: a client that reconnects by itself keeps its first URL.
func newest(first, second string) string {
	a, ok1 := ParsePos(first)
	b, ok2 := ParsePos(second)
	order := cmp.Or(cmp.Compare(b.Stored, a.Stored), cmp.Compare(b.Groups, a.Groups))
	if first == "" || ok2 && (!ok1 || order > 0) {
		return second
	}
	return first
}

// LastChunk ends a chunked response (RFC 9112 section 7.1), without trailers.
const LastChunk = "0\r\n\r\n"

const hex = "0123456789abcdef"

// AppendChunkHead appends the size line of a chunk of n bytes, n > 0. The
// chunk's data must be followed by CRLF.
func AppendChunkHead(dst []byte, n int) []byte {
	for shift := (bits.Len(uint(n)) - 1) / 4 * 4; shift >= 0; shift -= 4 {
		dst = append(dst, hex[uint(n)>>shift&15])
	}
	return append(dst, '\r', '\n')
}
