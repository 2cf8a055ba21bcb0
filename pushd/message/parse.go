package message

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

// Parse reads one message: a JSON object as pushdapi.Send describes it. All of it, data included, must be strict
// JSON and UTF-8. Parse allocates only for errors, for escapes in names and on its first use of m. If a field is
// given twice, the last value counts. The error is an *Error.
func Parse(line []byte, m *Message) error {
	m.Reset()
	line = bytes.TrimPrefix(line, []byte("\ufeff")) // Windows writes it before the first one
	switch {
	case bytes.HasPrefix(line, []byte("\x1f\x8b")):
		return BadJSON("the body is compressed with gzip; send it uncompressed")
	case !utf8.Valid(line):
		return BadJSON("the message is not UTF-8; encode it as UTF-8")
	}
	sc := scanner{b: line}
	if sc.space() != '{' {
		return sc.unexpected("an object")
	}
	sc.i++
	if sc.space() == '}' {
		sc.i++
	} else if err := m.fields(&sc); err != nil {
		return preferSyntaxError(line, err)
	}
	if sc.space(); sc.i < len(line) {
		return sc.unexpected("the end of the message")
	}
	if m.Replace && m.Class == push.ClassNormal {
		m.Class = push.ClassStored
	}
	m.fillLastChunk()
	return m.CheckData()
}

// preferSyntaxError replaces the error about a field if the text is not valid JSON. Parse stops at the first bad
// field, so it has not checked the rest. too_deep stays, because encoding/json also has a limit on nesting.
func preferSyntaxError(line []byte, err error) error {
	if e, ok := errors.AsType[*Error](err); ok && (e.Code == "bad_json" || e.Code == "too_deep") {
		return err
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(line, &struct{}{})); ok {
		return BadJSON("byte %d: %v", syntax.Offset, syntax)
	}
	return err
}

func (m *Message) fields(sc *scanner) error {
	for {
		name, err := sc.name()
		if err != nil {
			return err
		}
		if sc.space(); sc.i == len(sc.b) {
			return sc.unexpected("a value")
		}
		if err := m.field(sc, name); err != nil {
			return err
		}
		switch sc.space() {
		case ',':
			sc.i++
		case '}':
			sc.i++
			return nil
		default:
			return sc.unexpected(`"," or "}"`)
		}
	}
}

func (m *Message) field(sc *scanner, raw []byte) error {
	name := m.text(raw).Val
	switch string(name) {
	case "data":
		start := sc.i
		sc.breaks = false
		if err := sc.value(); err != nil {
			return err
		}
		m.Data, m.breaks = sc.b[start:sc.i], sc.breaks
		return nil
	case "user":
		return m.noteBlank("user", m.name(sc, "user", push.UserIDMax, &m.User))
	case "users":
		return m.noteBlank("users", m.names(sc, "users", "a user", push.UserIDMax, &m.Users))
	case "groups":
		return m.noteBlank("groups", m.names(sc, "groups", "a group", push.GroupIDMax, &m.Groups))
	case "group":
		return m.noteBlank("group", m.name(sc, "group", push.GroupIDMax, &m.Group))
	case "id":
		return m.str(sc, "id", push.IDMax, &m.ID)
	case "key":
		return m.str(sc, "key", push.IDMax, &m.Key)
	case "class":
		return m.class(sc)
	case "retain":
		return flag(sc, "retain", &m.Retain)
	case "replace":
		return flag(sc, "replace", &m.Replace)
	case "ttl":
		return m.duration(sc, "ttl", TTLMax, &m.TTL)
	case "ack_timeout":
		return m.duration(sc, "ack_timeout", AckTimeoutMax, &m.AckTimeout)
	case "event_time":
		return m.eventTime(sc)
	}
	if known, err := m.label(sc, name); known {
		return err
	}
	if known, err := m.chunkField(sc, name); known {
		return err
	}
	return &Error{Code: "unknown_field", Message: fmt.Sprintf("unknown field %q; use user, users, group, groups, data, id, class, ttl, ack_timeout, key, event, event_time, from, except, retain, replace, append, done, chunk, incomplete", name)}
}

// noteBlank records a target field that left the message without a target, and returns err.
func (m *Message) noteBlank(field string, err error) error {
	if !m.User.Given() && len(m.Users) == 0 && !m.Group.Given() && len(m.Groups) == 0 {
		m.blank = field
	}
	return err
}

// str reads a string field. null is the same as omitting the field.
func (m *Message) str(sc *scanner, field string, max int, to *Text) error {
	switch sc.space() {
	case 'n':
		return sc.literal("null")
	case '"':
		raw, err := sc.string()
		if err != nil {
			return err
		}
		t := m.text(raw)
		if len(t.Val) == 0 || len(t.Val) > max {
			return BadField("%s has %d bytes, but must have 1 to %d bytes", field, len(t.Val), max)
		}
		*to = t
		return nil
	}
	return BadField("%s must be a string", field)
}

// name is str for the name of a user or group.
func (m *Message) name(sc *scanner, field string, max int, to *Text) error {
	err := m.str(sc, field, max, to)
	switch {
	case err != nil:
		return err
	case push.LooksLikePattern(to.Val):
		return BadField("%s %.60q %s", field, to.Val, push.NoPattern)
	case len(to.Raw) != len(to.Val) && HasHalfSurrogate(to.Raw):
		return HalfSurrogate(field)
	}
	return nil
}

// names reads an array of names. one is what an error calls an element.
func (m *Message) names(sc *scanner, field, one string, max int, to *[]Text) error {
	*to = (*to)[:0]
	switch sc.space() {
	case 'n':
		return sc.literal("null")
	case '[':
		sc.i++
	default:
		return BadField("%s must be an array of strings", field)
	}
	if sc.space() == ']' {
		sc.i++
		return nil
	}
	for {
		if sc.space() != '"' {
			return BadField("%s must be an array of strings", field)
		}
		var t Text
		if err := m.name(sc, one, max, &t); err != nil {
			return err
		}
		*to = append(*to, t)
		switch sc.space() {
		case ',':
			sc.i++
		case ']':
			sc.i++
			return nil
		default:
			return sc.unexpected(`"," or "]"`)
		}
	}
}

func (m *Message) class(sc *scanner) error {
	var t Text
	if err := m.str(sc, "class", push.IDMax, &t); err != nil || t.Val == nil {
		return err
	}
	c, err := push.ParseClass(view(t.Val))
	if err != nil {
		return BadField("%v", err)
	}
	m.Class = c
	return nil
}

// flag reads a boolean field.
func flag(sc *scanner, field string, to *bool) error {
	c := sc.space()
	*to = c == 't'
	switch c {
	case 't':
		return sc.literal("true")
	case 'f':
		return sc.literal("false")
	case 'n':
		return sc.literal("null")
	}
	return BadField("%s must be true or false", field)
}

// duration reads "250ms" or a number of seconds, as pushdapi.Duration does.
func (m *Message) duration(sc *scanner, field string, most time.Duration, to *time.Duration) error {
	*to = 0
	start := sc.i
	var err error
	switch c := sc.space(); {
	case c == 'n':
		return sc.literal("null")
	case c == '"':
		var raw []byte
		if raw, err = sc.string(); err != nil {
			return err
		}
		*to, err = quantity.APIDuration(view(m.text(raw).Val))
	default:
		if sc.number() != nil {
			return BadField("%s must be a duration such as \"30s\", or a number of seconds", field)
		}
		var seconds float64
		seconds, err = strconv.ParseFloat(view(sc.b[start:sc.i]), 64)
		if seconds > most.Seconds() {
			err = strconv.ErrRange // before the conversion could overflow
		}
		*to = time.Duration(seconds * float64(time.Second))
	}
	if err != nil || *to < 0 || *to > most {
		return BadField("%s %.40s is not valid: use a duration with a unit, such as \"30s\", or a number of seconds without quotes, at most %v", field, sc.b[start:sc.i], most)
	}
	return nil
}

// eventTime reads an RFC 3339 time, or milliseconds since 1970.
func (m *Message) eventTime(sc *scanner) (err error) {
	const millisMax = 1 << 53 // so that the conversion cannot overflow
	m.EventTime = time.Time{}
	c, start := sc.space(), sc.i
	switch c {
	case 'n':
		return sc.literal("null")
	case '"':
		var raw []byte
		if raw, err = sc.string(); err != nil {
			return err
		}
		m.EventTime, err = time.Parse(time.RFC3339, view(m.text(raw).Val))
	default:
		var millis float64
		if err = sc.number(); err == nil {
			millis, err = strconv.ParseFloat(view(sc.b[start:sc.i]), 64)
		}
		m.EventTime = time.UnixMilli(int64(min(max(0, millis), millisMax)))
	}
	if err != nil {
		return BadField(`event_time must be a time such as "2027-01-05T09:00:00.250Z", or a number of milliseconds since 1970`)
	}
	return nil
}

// view returns b as a string without copying it, for callees that do not keep it.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
