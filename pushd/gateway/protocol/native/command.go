package native

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// RefMax bounds a command's ref, in bytes of JSON.
const RefMax = 64

// DepthMax limits the nesting of arrays and objects in the data of an up: the JSON parsers
// of back ends recurse.
const DepthMax = 256

// command has the methods that fill a protocol.Command.
type command protocol.Command

// ParseCommand reads one client message. Its size is bounded by the caller.
// Unknown fields are ignored, of a field that stands twice the last one
// counts, names are case-sensitive and null counts as absent. The error is a
// *protocol.CommandError; the Command returned with it still holds the Ref if that was
// readable, so that the answer can carry it.
func ParseCommand(b []byte) (protocol.Command, error) {
	c, err := parse(b)
	return protocol.Command(c), err
}

func parse(b []byte) (command, error) {
	var c command
	if !json.Valid(b) {
		return c, &protocol.CommandError{Code: "bad_json", Message: "the message is not JSON: send one object per message"}
	}
	f, ok := scanFields(b)
	if !ok {
		return c, &protocol.CommandError{Code: "bad_json", Message: "the message is not a JSON object: send one like {\"type\":\"ping\"}"}
	}
	if e := c.readRef(f.ref); e != nil {
		return c, e
	}
	if e := c.readType(f.typ); e != nil {
		return c, e
	}
	if c.Type == protocol.CmdReport {
		c.Data = b
		return c, nil
	}
	if e := c.readFields(&f); e != nil {
		return c, e
	}
	return c, nil
}

// readType takes a known type without a copy.
func (c *command) readType(raw []byte) *protocol.CommandError {
	for _, t := range [...]string{protocol.CmdAck, protocol.CmdUp, protocol.CmdPing, protocol.CmdBind, protocol.CmdUnbind, protocol.CmdLogin, protocol.CmdLogout, protocol.CmdPublish} {
		if len(raw) == len(t)+2 && string(raw[1:len(raw)-1]) == t {
			c.Type = t
			return nil
		}
	}
	return readString(&c.Type, "type", raw, 32, true)
}

// readFields reads what the type needs; fields of other types are ignored.
func (c *command) readFields(f *fields) *protocol.CommandError {
	switch c.Type {
	case protocol.CmdBind, protocol.CmdUnbind:
		if !isAbsent(f.gpos) {
			return &protocol.CommandError{Code: "bad_field", Message: "a command cannot resume a group: connect with ?subscribe=GROUP@GPOS"}
		}
		return cmp.Or(readBool(&c.Resume, "resume", f.resume), readBool(&c.Members, "members", f.members), readBool(&c.Last, "last", f.last),
			readString(&c.Group, "group", f.group, push.GroupIDMax, true), readString(&c.Token, "token", f.token, wire.TokenMax, false))
	case protocol.CmdPublish:
		return cmp.Or(readString(&c.Group, "group", f.group, push.GroupIDMax, true), readString(&c.Event, "event", f.event, push.IDMax, false),
			readBool(&c.Echo, "echo", f.echo), c.readData(f))
	case protocol.CmdHistory:
		return cmp.Or(readString(&c.Group, "group", f.group, push.GroupIDMax, true), c.readPage(f), readBool(&c.Resume, "resume", f.resume))
	case protocol.CmdLogin:
		return c.readLogin(f)
	case protocol.CmdLogout:
		return readString(&c.User, "user", f.user, push.UserIDMax, true)
	case protocol.CmdAck:
		if !isAbsent(f.pos) && isAbsent(f.seq) {
			return cmp.Or(readString(&c.Pos, "pos", f.pos, wire.LastMax, true), c.readReceipt(f.handled))
		}
		return cmp.Or(c.readSeq(f.seq), c.readReceipt(f.handled))
	case protocol.CmdUp:
		return cmp.Or(c.readData(f), readString(&c.User, "user", f.user, push.UserIDMax, false))
	case protocol.CmdPing:
		return c.readReceipt(f.handled)
	}
	return &protocol.CommandError{Code: "unknown_type", Message: fmt.Sprintf("unknown type %q: send one of bind, unbind, login, logout, ack, up, publish, history, report, ping", c.Type)}
}

func (c *command) readData(f *fields) *protocol.CommandError {
	if f.data == nil {
		return missing("data")
	}
	if wire.Deeper(f.data, DepthMax) {
		return &protocol.CommandError{Code: "too_deep", Message: fmt.Sprintf("field \"data\" is nested deeper than %d: flatten it", DepthMax)}
	}
	c.Data = f.data
	return nil
}

func readBool(dst *bool, field string, raw []byte) *protocol.CommandError {
	if *dst = string(raw) == "true"; !*dst && !isAbsent(raw) && string(raw) != "false" {
		return &protocol.CommandError{Code: "bad_field", Message: fmt.Sprintf("field %q must be true or false", field)}
	}
	return nil
}

func (c *command) readLogin(f *fields) *protocol.CommandError {
	if isAbsent(f.user) && isAbsent(f.token) {
		return missing("user or token")
	}
	if e := readString(&c.User, "user", f.user, push.UserIDMax, false); e != nil {
		return e
	}
	return readString(&c.Token, "token", f.token, wire.TokenMax, false)
}

func (c *command) readSeq(raw []byte) *protocol.CommandError {
	if isAbsent(raw) {
		return missing("seq or pos")
	}
	n, err := strconv.ParseUint(string(raw), 10, 32)
	if err != nil || n == 0 {
		return &protocol.CommandError{Code: "bad_field", Message: "field \"seq\" must be a whole number from 1 to 4294967295"}
	}
	c.Seq = uint32(n)
	return nil
}

func (c *command) readPage(f *fields) *protocol.CommandError {
	var count uint64
	const position = "the seq of a message in an earlier page"
	e := cmp.Or(readNumber(&c.Page.After, "after", f.after, 0, math.MaxUint64, position), readNumber(&c.Page.Before, "before", f.before, 1, math.MaxUint64, position),
		readNumber(&count, "n", f.n, 1, push.PageMax, "a number from 1 to "+strconv.Itoa(push.PageMax)), readBool(&c.Page.Changes, "changes", f.changes))
	c.Page.HasAfter, c.Page.Count = !isAbsent(f.after), int(count)
	return e
}

func readNumber(dst *uint64, field string, raw []byte, least, most uint64, expected string) *protocol.CommandError {
	if isAbsent(raw) {
		return nil
	}
	n, err := strconv.ParseUint(string(raw), 10, 64)
	if err != nil || n < least || n > most {
		return &protocol.CommandError{Code: "bad_field", Message: fmt.Sprintf("field %q must be %s", field, expected)}
	}
	*dst = n
	return nil
}

// readReceipt reads [MESSAGES, TOTAL_MS, LONGEST_MS]. A clock that jumps must not cost a client its acknowledgement, so
// numbers out of range count as the nearest bound.
func (c *command) readReceipt(raw []byte) *protocol.CommandError {
	if isAbsent(raw) {
		return nil
	}
	rest, valid := bytes.CutPrefix(raw[:len(raw)-1], []byte("["))
	var numbers [3]uint32
	for i := range numbers {
		var text []byte
		text, rest, _ = bytes.Cut(rest, []byte(","))
		n, err := strconv.ParseInt(string(bytes.TrimSpace(text)), 10, 64)
		numbers[i] = uint32(min(max(0, n), math.MaxUint32))
		valid = valid && err == nil
	}
	if !valid || len(rest) > 0 {
		return &protocol.CommandError{Code: "bad_field", Message: `field "handled" must be a list of three whole numbers`}
	}
	c.Receipt = protocol.Receipt{Messages: numbers[0], TotalMS: numbers[1], LongestMS: numbers[2]}
	return nil
}

func (c *command) readRef(raw []byte) *protocol.CommandError {
	if isAbsent(raw) {
		return nil
	}
	if number := raw[0] == '-' || raw[0] >= '0' && raw[0] <= '9'; !number && raw[0] != '"' || len(raw) > RefMax {
		return &protocol.CommandError{Code: "bad_field", Message: fmt.Sprintf("field \"ref\" must be a number or a string of at most %d bytes", RefMax)}
	}
	c.Ref = raw
	return nil
}

// readString reads a name of 1 to limit bytes into dst.
func readString(dst *string, field string, raw []byte, limit int, need bool) *protocol.CommandError {
	if isAbsent(raw) {
		if need {
			return missing(field)
		}
		return nil
	}
	s, ok := wire.Unquote(raw)
	if !ok || !push.GoodName(s, limit) {
		return &protocol.CommandError{Code: "bad_field", Message: fmt.Sprintf("field %q must be a string of 1 to %d bytes without control characters", field, limit)}
	}
	*dst = s
	return nil
}

func missing(field string) *protocol.CommandError {
	return &protocol.CommandError{Code: "missing_field", Message: fmt.Sprintf("field %s is missing: add it", field)}
}

func isAbsent(raw []byte) bool { return raw == nil || raw[0] == 'n' }

// fields are the raw values of a command's keys; nil when absent.
type fields struct {
	typ, ref, group, user, token, seq, pos, data, resume, gpos, members, last, event, echo, after, before, n, changes, handled []byte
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
	case "gpos":
		return &f.gpos
	case "members":
		return &f.members
	case "last":
		return &f.last
	case "event":
		return &f.event
	case "after":
		return &f.after
	case "before":
		return &f.before
	case "n":
		return &f.n
	case "changes":
		return &f.changes
	case "handled":
		return &f.handled
	case "echo":
		return &f.echo
	}
	return nil
}

// scanFields walks the top level of b, which must be valid JSON; ok is false
// if it is not an object. Acks arrive at the rate of messages, so this walk
// makes no garbage where encoding/json would build a map.
func scanFields(b []byte) (f fields, ok bool) {
	b = bytes.TrimLeft(b, " \t\r\n")
	if b[0] != '{' {
		return f, false
	}
	for {
		key, value, rest := wire.Member(b)
		if key == nil {
			return f, true
		}
		if slot := f.slot(wire.KeyText(key)); slot != nil {
			*slot = value
		}
		b = rest
	}
}
