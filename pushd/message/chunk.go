package message

import (
	"bytes"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Chunk has the fields of a message that is part of a streamed answer. It is zero for all other messages, except
// that a finished answer has IsWhole, and keeps Incomplete.
type Chunk struct {
	Number     uint32 // from 1; a publisher may leave it 0
	Append     bool   // the data continues the text; without it, a frame has the text from its start
	Done       bool
	Incomplete bool

	// A publisher cannot set the other fields.
	IsFrame    bool  // the entry node has accepted the chunk, and it goes to the members as a frame of the type chunk
	Stored     bool  // the finished answer has the class stored
	Abandoned  bool  // a node has ended the answer, because no chunk came
	Deleted    bool  // a node has ended the answer, because a back end has deleted it
	Everywhere bool  // the chunk also tells the nodes without members that the answer is open, or has ended
	IsWhole    bool  // the message is a finished answer; only the node that publishes it knows that
	Began      int64 // when the first chunk was accepted, in µs since 1970
}

// IsChunk reports whether a publisher has sent the message as part of an answer.
func (m *Message) IsChunk() bool { return m.Chunk.Append || m.Chunk.Done }

// ChunkText returns the data of a chunk without its quotes. Such texts add up to a valid JSON string.
func (m *Message) ChunkText() []byte {
	if len(m.Data) < 2 || m.Data[0] != '"' {
		return nil
	}
	return m.Data[1 : len(m.Data)-1]
}

func (c *Chunk) flags() [8]*bool {
	return [...]*bool{&c.IsFrame, &c.Append, &c.Done, &c.Incomplete, &c.Stored, &c.Abandoned, &c.Deleted, &c.Everywhere}
}

// Pack encodes all fields but Began for another node.
func (c *Chunk) Pack() uint64 {
	packed := uint64(c.Number) << 16
	for i, set := range c.flags() {
		if *set {
			packed |= 1 << i
		}
	}
	return packed
}

// Unpack undoes Pack.
func (c *Chunk) Unpack(packed uint64) {
	c.Number = uint32(packed >> 16)
	for i, set := range c.flags() {
		*set = packed&(1<<i) != 0
	}
}

// chunkFieldsMax is the longest result of appendFields.
const chunkFieldsMax = 96

// appendFields appends the part of a tail that precedes the data. The type is not the first field, because a chunk is
// queued, logged and deleted like a published message; see Typed.
func (c *Chunk) appendFields(dst []byte) []byte {
	if c.IsFrame {
		dst = append(strconv.AppendUint(append(dst, `"type":"chunk","chunk":`...), uint64(c.Number), 10), ',')
	}
	for _, field := range [...]struct {
		set  bool
		text string
	}{{c.IsFrame && c.Append, `"append":true,`}, {c.IsFrame && c.Done, `"done":true,`}, {c.Incomplete, `"incomplete":true,`}, {c.Deleted, `"deleted":true,`}} {
		if field.set {
			dst = append(dst, field.text...)
		}
	}
	return dst
}

func (c *Chunk) fieldsLen() int {
	if !c.IsFrame && !c.Incomplete {
		return 0
	}
	return len(c.appendFields(make([]byte, 0, chunkFieldsMax)))
}

func (m *Message) chunkField(sc *scanner, name []byte) (known bool, err error) {
	switch string(name) {
	case "append":
		return true, flag(sc, "append", &m.Chunk.Append)
	case "done":
		return true, flag(sc, "done", &m.Chunk.Done)
	case "incomplete":
		return true, flag(sc, "incomplete", &m.Chunk.Incomplete)
	case "chunk":
		return true, m.chunkNumber(sc)
	}
	return false, nil
}

func (m *Message) chunkNumber(sc *scanner) error {
	m.Chunk.Number = 0
	if sc.space() == 'n' {
		return sc.literal("null")
	}
	start := sc.i
	if sc.number() == nil {
		number, err := strconv.ParseUint(view(sc.b[start:sc.i]), 10, 31)
		if err == nil && number > 0 {
			m.Chunk.Number = uint32(number)
			return nil
		}
	}
	return BadField("chunk must be a whole number; the first chunk of an answer has 1")
}

// fillLastChunk gives an empty text to a last chunk that has no data.
func (m *Message) fillLastChunk() {
	if m.Chunk.Done && (m.Data == nil || bytes.Equal(m.Data, []byte("null"))) {
		m.Data = []byte(`""`)
	}
}

// checkChunk returns an *Error unless a message with a field of Chunk is a valid chunk.
func (m *Message) checkChunk() error {
	switch {
	case m.Chunk.Incomplete && !m.Chunk.Done:
		return BadField(`incomplete is only for the end of an answer; add "done":true`)
	case !m.IsChunk():
		return BadField(`chunk is only for a part of an answer; add "append":true`)
	case !m.ID.Given():
		return BadField("append and done need the id of the answer")
	case !m.Group.Given():
		return BadField("an answer goes to one group; specify group, which can be one that only its user may join")
	case len(m.Data) == 0 || m.Data[0] != '"':
		return BadField("the data of a chunk must be a string")
	case m.Class == push.ClassVolatile:
		return BadField("an answer has the class normal or stored")
	case m.Replace || m.Retain || m.AckTimeout != 0 || m.Key.Given() || m.Except.Given():
		return BadField("append and done cannot be combined with replace, retain, ack_timeout, key or except")
	}
	return nil
}
