package wire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/push"
)

// The commands a client may send.
const (
	CmdBind   = "bind"
	CmdUnbind = "unbind"
	CmdLogin  = "login"
	CmdLogout = "logout"
	CmdAck    = "ack"
	CmdUp     = "up"
	CmdPing   = "ping"
)

// RefMax bounds a command's ref, in bytes of JSON.
const RefMax = 64

// DepthMax limits the nesting of arrays and objects in the data of an up: the JSON parsers
// of back ends recurse.
const DepthMax = 256

// Command is one client message. Ref and Data are parts of the message's
// bytes: copy them to keep them.
type Command struct {
	Type   string
	Ref    json.RawMessage // number or string, echoed in the answer; nil: none
	Group  string          // bind, unbind
	Resume bool            // bind: the client wants the group's positions
	User   string          // login, logout, up
	Token  string          // login
	Seq    uint32          // ack
	Pos    string          // ack, in place of Seq
	Data   json.RawMessage // up; any JSON
}

// CommandError refuses a command; Code and Message are for Err.
type CommandError struct {
	Code    string // bad_json, unknown_type, missing_field, bad_field, too_deep
	Message string // says what to send
}

func (e *CommandError) Error() string { return e.Message }

// ParseCommand reads one client message. Its size is bounded by the caller.
// Unknown fields are ignored, of a field that stands twice the last one
// counts, names are case-sensitive and null counts as absent. The error is a
// *CommandError; the Command returned with it still holds the Ref if that was
// readable, so that the answer can carry it.
func ParseCommand(b []byte) (Command, error) {
	var c Command
	if !json.Valid(b) {
		return c, &CommandError{"bad_json", "the message is not JSON: send one object per message"}
	}
	f, ok := scanFields(b)
	if !ok {
		return c, &CommandError{"bad_json", "the message is not a JSON object: send one like {\"type\":\"ping\"}"}
	}
	if e := c.readRef(f.ref); e != nil {
		return c, e
	}
	if e := c.readType(f.typ); e != nil {
		return c, e
	}
	if e := c.readFields(&f); e != nil {
		return c, e
	}
	return c, nil
}

// readType takes a known type without a copy.
func (c *Command) readType(raw []byte) *CommandError {
	for _, t := range [...]string{CmdAck, CmdUp, CmdPing, CmdBind, CmdUnbind, CmdLogin, CmdLogout} {
		if len(raw) == len(t)+2 && string(raw[1:len(raw)-1]) == t {
			c.Type = t
			return nil
		}
	}
	return readString(&c.Type, "type", raw, 32, true)
}

// readFields reads what the type needs; fields of other types are ignored.
func (c *Command) readFields(f *fields) *CommandError {
	switch c.Type {
	case CmdBind, CmdUnbind:
		if c.Resume = string(f.resume) == "true"; !c.Resume && !isAbsent(f.resume) && string(f.resume) != "false" {
			return &CommandError{"bad_field", `field "resume" must be true or false`}
		}
		return readString(&c.Group, "group", f.group, push.GroupIDMax, true)
	case CmdLogin:
		return c.readLogin(f)
	case CmdLogout:
		return readString(&c.User, "user", f.user, push.UserIDMax, true)
	case CmdAck:
		if !isAbsent(f.pos) && isAbsent(f.seq) {
			return readString(&c.Pos, "pos", f.pos, LastMax, true)
		}
		return c.readSeq(f.seq)
	case CmdUp:
		if f.data == nil {
			return missing("data")
		}
		if tooDeep(f.data) {
			return &CommandError{"too_deep", fmt.Sprintf("field \"data\" is nested deeper than %d: flatten it", DepthMax)}
		}
		c.Data = f.data
		return readString(&c.User, "user", f.user, push.UserIDMax, false)
	case CmdPing:
		return nil
	}
	return &CommandError{"unknown_type", fmt.Sprintf("type %q is not known: send one of bind, unbind, login, logout, ack, up, ping", c.Type)}
}

func (c *Command) readLogin(f *fields) *CommandError {
	if isAbsent(f.user) && isAbsent(f.token) {
		return missing("user or token")
	}
	if e := readString(&c.User, "user", f.user, push.UserIDMax, false); e != nil {
		return e
	}
	return readString(&c.Token, "token", f.token, TokenMax, false)
}

func (c *Command) readSeq(raw []byte) *CommandError {
	if isAbsent(raw) {
		return missing("seq or pos")
	}
	n, err := strconv.ParseUint(string(raw), 10, 32)
	if err != nil || n == 0 {
		return &CommandError{"bad_field", "field \"seq\" must be a whole number from 1 to 4294967295"}
	}
	c.Seq = uint32(n)
	return nil
}

func (c *Command) readRef(raw []byte) *CommandError {
	if isAbsent(raw) {
		return nil
	}
	if number := raw[0] == '-' || raw[0] >= '0' && raw[0] <= '9'; !number && raw[0] != '"' || len(raw) > RefMax {
		return &CommandError{"bad_field", fmt.Sprintf("field \"ref\" must be a number or a string of at most %d bytes", RefMax)}
	}
	c.Ref = raw
	return nil
}

// readString reads a name of 1 to limit bytes into dst.
func readString(dst *string, field string, raw []byte, limit int, need bool) *CommandError {
	if isAbsent(raw) {
		if need {
			return missing(field)
		}
		return nil
	}
	s, ok := unquote(raw)
	if !ok || !push.GoodName(s, limit) {
		return &CommandError{"bad_field", fmt.Sprintf("field %q must be a string of 1 to %d bytes without control characters", field, limit)}
	}
	*dst = s
	return nil
}

func missing(field string) *CommandError {
	return &CommandError{"missing_field", fmt.Sprintf("field %s is missing: add it", field)}
}

func isAbsent(raw []byte) bool { return raw == nil || raw[0] == 'n' }

// fields are the raw values of a command's keys; nil when absent.
type fields struct {
	typ, ref, group, user, token, seq, pos, data, resume []byte
}

// slot returns where a key's value belongs, nil for an unknown key.
func (f *fields) slot(key []byte) *[]byte {
	switch string(key) {
	case "type":
		return &f.typ
	case "ref":
		return &f.ref
	case "group":
		return &f.group
	case "user":
		return &f.user
	case "token":
		return &f.token
	case "seq":
		return &f.seq
	case "pos":
		return &f.pos
	case "data":
		return &f.data
	case "resume":
		return &f.resume
	}
	return nil
}

// scanFields walks the top level of b, which must be valid JSON; ok is false
// if it is not an object. Acks arrive at the rate of messages, so this walk
// makes no garbage where encoding/json would build a map.
func scanFields(b []byte) (f fields, ok bool) {
	b = skipSpace(b)
	if b[0] != '{' {
		return f, false
	}
	for {
		key, value, rest := Member(b)
		if key == nil {
			return f, true
		}
		if slot := f.slot(KeyText(key)); slot != nil {
			*slot = value
		}
		b = rest
	}
}

// Member reads the next key and value of a JSON object, which must be valid. b
// begins with its brace, or is the rest of the member before; behind the last
// one key is nil.
func Member(b []byte) (key, value, rest []byte) {
	b = skipSpace(b)
	if b[0] == '}' {
		return nil, nil, nil
	}
	b = skipSpace(b[1:]) // the brace or a comma
	if b[0] == '}' {
		return nil, nil, nil
	}
	n := valueLen(b)
	key, b = b[:n:n], skipSpace(b[n:])
	b = skipSpace(b[1:]) // the colon
	n = valueLen(b)
	return key, b[:n:n], b[n:]
}

// KeyText is a key without quotes; one with escapes is rare and decoded.
func KeyText(raw []byte) []byte {
	if inner := raw[1 : len(raw)-1]; bytes.IndexByte(inner, '\\') < 0 {
		return inner
	}
	s, _ := unescape(raw)
	return []byte(s)
}

// valueLen is the length of the JSON value at the start of b.
func valueLen(b []byte) int {
	switch b[0] {
	case '"':
		return stringLen(b)
	case '{', '[':
		return nestedLen(b)
	}
	if n := bytes.IndexAny(b, ",]} \t\r\n"); n >= 0 {
		return n
	}
	return len(b)
}

func stringLen(b []byte) int {
	for i := 1; ; i++ {
		switch b[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
}

func nestedLen(b []byte) int {
	depth := 0
	for i := 0; ; i++ {
		switch b[i] {
		case '"':
			i += stringLen(b[i:]) - 1
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
}

// tooDeep reports whether a valid JSON value nests deeper than DepthMax.
func tooDeep(b []byte) bool {
	depth := 0
	for i := 0; i < len(b) && depth <= DepthMax; i++ {
		switch b[i] {
		case '"':
			i += stringLen(b[i:]) - 1
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
	}
	return depth > DepthMax
}

func skipSpace(b []byte) []byte {
	for len(b) > 0 && strings.IndexByte(" \t\r\n", b[0]) >= 0 {
		b = b[1:]
	}
	return b
}

// unquote decodes a JSON string; ok is false for any other value. Bytes that
// are not UTF-8 become U+FFFD, as encoding/json has it.
func unquote(raw []byte) (s string, ok bool) {
	if len(raw) < 2 || raw[0] != '"' {
		return "", false
	}
	if inner := raw[1 : len(raw)-1]; bytes.IndexByte(inner, '\\') < 0 && utf8.Valid(inner) {
		return string(inner), true
	}
	return unescape(raw)
}

func unescape(raw []byte) (string, bool) {
	var s string
	err := json.Unmarshal(raw, &s)
	return s, err == nil
}
