package pusher

import (
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Limits of the protocol, in bytes.
const (
	NameMax     = 200 // of a channel, an event or a user
	UserInfoMax = 1 << 10
)

// ChannelRule says in words which names are valid.
const ChannelRule = "a channel name must have 1 to 200 of the characters A-Z a-z 0-9 _ - = @ , . ;"

const (
	presencePrefix = "presence-"
	userPrefix     = "#server-to-user-"
	clientPrefix   = "client-"
)

// Channel is the name of a channel. Its prefix gives its kind.
type Channel string

// Valid reports whether the name follows ChannelRule.
func (c Channel) Valid() bool {
	return c != "" && len(c) <= NameMax && !strings.ContainsFunc(string(c), func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("_-=@,.;", r))
	})
}

func (c Channel) has(prefix string) bool { return strings.HasPrefix(string(c), prefix) }

// Presence reports whether the channel has a member list.
func (c Channel) Presence() bool { return c.has(presencePrefix) }

// Signed reports whether a subscription needs the back end's signature.
func (c Channel) Signed() bool { return c.has("private-") || c.Presence() }

// Encrypted reports whether only the back end and the clients can read the channel's events.
func (c Channel) Encrypted() bool { return c.has("private-encrypted-") }

// Cached reports whether new subscribers get the channel's last event.
func (c Channel) Cached() bool {
	return c.has("cache-") || c.has("private-cache-") || c.has("private-encrypted-cache-") || c.has("presence-cache-")
}

// User returns the user whose own channel this is.
func (c Channel) User() (id string, ok bool) {
	id, ok = strings.CutPrefix(string(c), userPrefix)
	return id, ok && ValidName(id)
}

// ValidName reports whether a text can name a user or an event.
func ValidName(name string) bool { return push.GoodName(name, NameMax) }

// Reserved reports whether SDKs take an event's name for a part of the protocol.
func Reserved(event string) bool {
	return strings.HasPrefix(event, "pusher:") || strings.HasPrefix(event, "pusher_internal:")
}

// PresencePattern matches the groups of an application's presence channels.
func (a *App) PresencePattern() string { return a.Qualify(presencePrefix + "*") }
