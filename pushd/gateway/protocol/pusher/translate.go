package pusher

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// defaultEvent is the name of a message that has none.
const defaultEvent = "message"

// nativeTail is a queued frame of the node's own protocol.
type nativeTail struct {
	message.Frame
	ID       string `json:"id"`
	Replaced bool   `json:"replaced"`
}

// Translate implements protocol.Dialect.
func (d *Dialect) Translate(dst, tail []byte) (translated []byte, to string) {
	var t nativeTail
	if json.Unmarshal(append([]byte{'{'}, tail...), &t) != nil {
		return dst, ""
	}
	to = cmp.Or(t.Group, t.User)
	channel := Channel(Unqualify(to))
	var event string
	var data map[string]any
	if t.Replaced || t.Type == message.TypeDeleted {
		return t.appendChange(dst, tail, channel), to
	}
	switch {
	case t.Type == "" && t.Group == "" && t.User != "":
		return t.appendMessage(dst, userPrefix+channel), to
	case t.Type == "":
		return t.appendMessage(dst, channel), to
	case t.Type == message.TypeNoLast: // each subscriber has its own frame, so this is once for each miss
		if app, _ := d.Apps.Channel(t.Group); app != nil {
			d.Hook(app, HookEvent{Name: HookCacheMiss, Channel: channel})
		}
		event, data = "pusher:cache_miss", map[string]any{}
	case t.Type == message.TypeCount:
		event, data = "pusher_internal:subscription_count", map[string]any{"subscription_count": t.Data}
	case channel.Presence():
		event, data = t.presenceEvent()
	}
	if event == "" {
		return dst, to
	}
	// The type and the group stay, so that a session finds a member list out of date when its queue drops the frame.
	dst = wire.AppendString(append(wire.AppendString(append(dst, `"type":`...), t.Type), `,"group":`...), t.Group)
	return append(append(dst, ','), frame(event, channel, object(data))[1:]...), to
}

// appendMessage keeps the ID and the receiver in front of the data, where the message history reads them. SDKs
// ignore these fields.
func (t *nativeTail) appendMessage(dst []byte, channel Channel) []byte {
	for _, field := range [...][2]string{{`"id":`, t.ID}, {`"user":`, t.User}, {`"group":`, t.Group}} {
		if field[1] != "" {
			dst = append(wire.AppendString(append(dst, field[0]...), field[1]), ',')
		}
	}
	if dst = append(dst, `"data":`...); len(t.Data) > 0 && t.Data[0] == '"' {
		dst = append(dst, t.Data...)
	} else {
		dst = wire.AppendString(dst, string(t.Data))
	}
	event := cmp.Or(t.Event, defaultEvent)
	switch {
	case t.From != "" && !strings.HasPrefix(event, clientPrefix): // a client must not pass for the back end
		event = clientPrefix + event
	case Reserved(event):
		event = "pushfleet:" + event
	}
	if t.From != "" && channel.Presence() {
		dst = wire.AppendString(append(dst, `,"user_id":`...), Unqualify(t.From))
	}
	return appendEvent(dst, event, channel)
}

// appendChange sends an edit or a deleted frame as an event of its own, whose data is the native frame. Under the
// message's event name, a page would show an edit as a new message.
func (t *nativeTail) appendChange(dst, tail []byte, channel Channel) []byte {
	event := "pushfleet:deleted"
	if t.Replaced {
		event = "pushfleet:replaced"
	}
	if t.Group == "" {
		channel = userPrefix + channel
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(append([]byte{'{'}, tail...), &fields)                  // Translate has read it
	for _, name := range []string{"type", "user", "group", "from", "except"} { // names have the prefix of their application
		delete(fields, name)
	}
	data, _ := json.Marshal(fields)
	return appendEvent(wire.AppendString(append(dst, `"data":`...), string(data)), event, channel)
}

func (t *nativeTail) presenceEvent() (event string, data map[string]any) {
	switch {
	case t.Type == message.TypeJoin: // a leave precedes an update, or Swift would list the member twice
		return "pusher_internal:member_added", map[string]any{"user_id": Unqualify(t.User), "user_info": t.Info}
	case t.Type == message.TypeLeave:
		return "pusher_internal:member_removed", map[string]any{"user_id": Unqualify(t.User)}
	case t.Type == message.TypeMembers && t.Crowded:
		return subscriptionError, map[string]any{"type": "LimitReached", "status": http.StatusForbidden,
			"error": "the channel has too many members for a member list; see the knobs presence.users_max and queue.bytes_max"}
	case t.Type == message.TypeMembers:
		ids, hash := []string{}, map[string]json.RawMessage{} // pusher-js needs a key for every member, Java the ids
		for _, m := range t.Members {
			ids, hash[Unqualify(m.User)] = append(ids, Unqualify(m.User)), m.Info
		}
		return subscribed, map[string]any{"presence": map[string]any{"ids": ids, "hash": hash, "count": len(ids)}}
	}
	return "", nil
}
