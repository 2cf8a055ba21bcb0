package inbox

import (
	"crypto/sha256"
	"encoding/base64"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// headerUntil holds the time, in ms since 1970, after which a message is not sent.
const headerUntil = "Push-Until"

// appendName writes a name as one token of a subject: letters, digits, - and _ as they
// are, all other bytes as =XX.
func appendName(dst, name []byte) []byte {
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

// readName undoes appendName.
func readName(dst []byte, token string) ([]byte, bool) {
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

// Blanks is for engine.Store: no name is written so.
func Blanks() map[string]int {
	return map[string]int{subjectGroup + "=": 250_000, subjectFollows + "=": 25_000}
}

func subjectOf(group bool, to []byte) string {
	kind := subjectUser
	if group {
		kind = subjectGroup
	}
	return string(appendName(append(make([]byte, 0, len(kind)+len(to)+16), kind...), to))
}

// idOf is what the store knows a message by: one id may be used for several receivers.
func idOf(subject string, id []byte) string {
	sum := sha256.Sum256(append(append([]byte(subject), 0), id...))
	return base64.RawURLEncoding.EncodeToString(sum[:15])
}

// readMessage fills m, but for its position.
func readMessage(m *store.Message, subject string, h nats.Header, data []byte) (ok bool) {
	name, user := strings.CutPrefix(subject, subjectUser)
	if !user {
		name = strings.TrimPrefix(subject, subjectGroup)
	}
	m.Group, m.Until = !user, 0
	m.Data, m.Stamp = cutStamp(data)
	if v := h[headerUntil]; len(v) > 0 {
		m.Until, _ = strconv.ParseInt(v[0], 10, 64)
	}
	m.To, ok = readName(m.To[:0], name)
	return ok
}
