package native

import (
	"cmp"
	"encoding/json"
	"strconv"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// pingJSON spares the most frequent event an allocation.
var pingJSON = []byte(wire.PingJSON)

// Control returns the arguments of wire.Codec.Control for an event. The caller must not change the JSON.
func Control(event protocol.Event) (typ, pos string, json []byte) {
	if ping, ok := event.(protocol.Ping); ok && ping == (protocol.Ping{}) {
		return "ping", "", pingJSON
	}
	var o object
	switch e := event.(type) {
	case protocol.Hello:
		typ, pos = "hello", e.Pos
		o = begin(typ).text("conn", e.Conn).number("ping_ms", e.Heartbeat.Milliseconds()).nonZero("ttl_ms", e.TTLMS).nonZero("retry_ms", e.RetryMS).text("epoch", e.Epoch).bits("subscribed", e.Subscribed)
		o = o.refused(e.Refused).nonEmpty("user", e.User).ifTrue("incomplete", e.Incomplete).ifTrue("all_gpos", e.AllPositions).nonEmpty("sample", e.Sample)
	case protocol.Dropped:
		typ = "gap"
		o = begin(typ).number("from", int64(e.From)).number("to", int64(e.To)).number("count", int64(e.Count)).text("reason", e.Reason)
	case protocol.Gap:
		typ, pos = "gap", e.Pos
		o = begin(typ).text("reason", cmp.Or(e.Reason, "replay")).text("after", e.After)
	case protocol.GroupGap:
		typ = "gap"
		o = begin(typ).text("reason", e.Reason).text("group", e.Group).nonEmpty("gpos", e.GroupPos)
	case protocol.GroupPosition:
		typ, pos = "position", e.Pos
		o = begin(typ).text("group", e.Group).text("gpos", e.GroupPos)
	case protocol.Ping:
		typ, pos = "ping", e.Pos
		o = begin(typ).nonZero("ping_ms", e.Heartbeat.Milliseconds()).ifTrue("incomplete", e.Incomplete)
	case protocol.Drain:
		typ = "drain"
		o = begin(typ).number("after_ms", e.After.Milliseconds()).list("urls", e.URLs)
	case protocol.OK:
		typ = "ok"
		o = begin(typ).ref(e.Ref).nonZero("ttl_ms", e.TTLMS).lost(e.Lost)
	case protocol.Refused:
		typ = wire.TypeError
		o = begin(typ).ref(e.Ref).text("code", e.Code).nonEmpty("reason", e.Reason).text("message", e.Message).nonZero("retry_ms", e.RetryMS)
	case protocol.Pong:
		typ = "pong"
		o = begin(typ).ref(e.Ref)
	}
	return typ, pos, append(o.nonEmpty("pos", pos), '}')
}

// object is a JSON object without its closing brace.
type object []byte

func begin(typ string) object {
	return wire.AppendString(append(make(object, 0, 192), `{"type":`...), typ)
}

func (o object) key(name string) object { return append(append(append(o, `,"`...), name...), `":`...) }

func (o object) text(name, value string) object { return wire.AppendString(o.key(name), value) }

func (o object) number(name string, value int64) object {
	return strconv.AppendInt(o.key(name), value, 10)
}

func (o object) nonEmpty(name, value string) object {
	if value == "" {
		return o
	}
	return o.text(name, value)
}

func (o object) nonZero(name string, value int64) object {
	if value == 0 {
		return o
	}
	return o.number(name, value)
}

func (o object) ifTrue(name string, value bool) object {
	if !value {
		return o
	}
	return append(o.key(name), "true"...)
}

func (o object) ref(ref json.RawMessage) object {
	if len(ref) == 0 {
		return o
	}
	return append(o.key("ref"), ref...)
}

func (o object) list(name string, values []string) object {
	if len(values) == 0 {
		return o
	}
	o = o.key(name)
	for i, value := range values {
		o = wire.AppendString(append(o, "[,"[min(i, 1)]), value)
	}
	return append(o, ']')
}

// bits writes 1 and 0 rather than true and false, to keep the frame short. It omits only a nil list.
func (o object) bits(name string, values []bool) object {
	if values == nil {
		return o
	}
	o = append(o.key(name), '[')
	for i, value := range values {
		if i > 0 {
			o = append(o, ',')
		}
		if value {
			o = append(o, '1')
		} else {
			o = append(o, '0')
		}
	}
	return append(o, ']')
}

func (o object) refused(indexes map[string][]int) object {
	if len(indexes) == 0 {
		return o
	}
	text, _ := json.Marshal(indexes) // cannot fail for this type
	return append(o.key("refused"), text...)
}

// lostBytesMax bounds the names of a Lost, so that the frame fits the smallest queue.control_bytes_max.
const lostBytesMax = 768

// lost lists as many names as fit, and has "more":true if some do not.
func (o object) lost(lost protocol.Lost) object {
	limit, more := len(o)+lostBytesMax, false
	for _, field := range []struct {
		name  string
		names []string
	}{{"logged_out", lost.Users}, {"left", lost.Groups}} {
		fit, size := 0, len(o.key(field.name))
		for _, name := range field.names {
			if size += 1 + len(wire.AppendString(nil, name)); size > limit {
				break
			}
			fit++
		}
		o, more = o.list(field.name, field.names[:fit]), more || fit < len(field.names)
	}
	return o.ifTrue("more", more)
}
