package streams

import (
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// The names of the streams.
const (
	Messages = "PUSH"          // all messages to users and groups, in one order
	Acks     = "PUSH_FLOORS"   // how far each user has acknowledged
	Follows  = "PUSH_FOLLOWS"  // the groups that each user follows
	Jobs     = "PUSH_JOBS"     // jobs and reminders, by key; created with its first record
	Erasures = "PUSH_ERASURES" // hashes of what the replicas must overwrite; created with its first record
)

// The subjects of the streams. A prefix is followed by a name in the form of AppendName, or by a key.
const (
	UserPrefix     = "push.u."
	GroupPrefix    = "push.g."
	AckPrefix      = "push.f."
	FollowsPrefix  = "push.s."
	JobPrefix      = "push.j."
	ErasureSubject = "push.e"
)

// MessageSubjects returns the subjects of the message stream while it is not paused.
func MessageSubjects() []string { return []string{UserPrefix + "*", GroupPrefix + "*"} }

// The metadata of the message stream that records inbox.messages_max; see provision.CountLimit.
const (
	MetaCount  = "pushfleet.count"
	MetaBefore = "pushfleet.before"
	MetaGroups = "pushfleet.groups"
)

// Blank is a name that AppendName never writes. Its records mean nothing.
const Blank = "="

// HeaderUntil holds the time, in ms since 1970, after which a message is not sent.
const HeaderUntil = "Push-Until"

// AppendName writes a name as one token of a subject: letters, digits, - and _ as they
// are, all other bytes as =XX.
func AppendName(dst, name []byte) []byte {
	const hex = "0123456789ABCDEF"
	for _, c := range name {
		if plain(c) {
			dst = append(dst, c)
		} else {
			dst = append(dst, '=', hex[c>>4], hex[c&15])
		}
	}
	return dst
}

func plain(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '-' || c == '_'
}

// ReadName undoes AppendName.
func ReadName(dst []byte, token string) ([]byte, bool) {
	for i := 0; i < len(token); i++ {
		if token[i] != '=' {
			dst = append(dst, token[i])
			continue
		}
		if i+2 >= len(token) {
			return dst, false
		}
		v, err := strconv.ParseUint(token[i+1:i+3], 16, 8)
		if err != nil {
			return dst, false
		}
		dst = append(dst, byte(v))
		i += 2
	}
	return dst, len(dst) > 0
}

// Blanks returns the value for engine.Store.Blanks.
func Blanks() map[string]int {
	return map[string]int{GroupPrefix + Blank: 250_000, FollowsPrefix + Blank: 25_000}
}

// SharedSyncs returns engine.Store.SharedSyncs. It omits follows and jobs: a power failure during a shared sync could
// take a new record together with the confirmed one that it replaces. For an acknowledgement, that only repeats messages.
func SharedSyncs() map[string][]string {
	return map[string][]string{Messages: {UserPrefix, GroupPrefix, PausedPrefix}, Acks: {AckPrefix}}
}

// MessageSubject returns the subject of the messages to a user or group.
func MessageSubject(group bool, to []byte) string {
	kind := UserPrefix
	if group {
		kind = GroupPrefix
	}
	return string(AppendName(append(make([]byte, 0, len(kind)+len(to)+16), kind...), to))
}

// changePrefix begins the subjects of edits and deleted frames. A letter for the kind, one for a user or group, and the name
// follow. No name is such a group, because the byte is not UTF-8.
const changePrefix = GroupPrefix + "=FF"

// SubjectOf returns the subject of the records of one kind to a user or group.
func SubjectOf(kind store.Kind, group bool, to []byte) string {
	if kind == store.KindMessage {
		return MessageSubject(group, to)
	}
	letters := []byte(changePrefix + "eu")
	if kind == store.KindDeleted {
		letters[len(changePrefix)] = 'd'
	}
	if group {
		letters[len(changePrefix)+1] = 'g'
	}
	return string(AppendName(letters, to))
}

// IsChange reports whether a subject is that of edits or deleted frames.
func IsChange(subject string) bool {
	return len(subject) > len(changePrefix)+2 && strings.HasPrefix(subject, changePrefix)
}

// GroupOf returns the group whose messages, edits or deleted frames have a subject, or "" for a user.
func GroupOf(subject string) string {
	var m store.Message
	if !ReadMessage(&m, subject, nil, nil) || !m.Group {
		return ""
	}
	return string(m.To)
}

// ReadMessage decodes a record into m, except for its position. It is false for a blank.
func ReadMessage(m *store.Message, subject string, h nats.Header, data []byte) (ok bool) {
	name, user := strings.CutPrefix(subject, UserPrefix)
	if !user {
		name = strings.TrimPrefix(subject, GroupPrefix)
	}
	if IsChange(subject) {
		name, user = subject[len(changePrefix)+2:], subject[len(changePrefix)+1] == 'u'
	}
	m.Group, m.Until = !user, 0
	m.Data, m.Stamp = CutStamp(data)
	if v := h[HeaderUntil]; len(v) > 0 {
		m.Until, _ = strconv.ParseInt(v[0], 10, 64)
	}
	m.To, ok = ReadName(m.To[:0], name)
	return ok
}

// AckSubject returns the subject of a user's acknowledgement.
func AckSubject(user string) string { return AckPrefix + string(AppendName(nil, []byte(user))) }

// FollowsSubject returns the subject of a user's FollowsRecord.
func FollowsSubject(user string) string {
	return FollowsPrefix + string(AppendName(nil, []byte(user)))
}
