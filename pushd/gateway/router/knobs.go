package router

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
)

// Knobs are the bounds that the router obeys.
type Knobs struct {
	SessionsMax    *knob.Int // per user
	UsersMax       *knob.Int // per connection
	GroupsMax      *knob.Int // per node
	ConnGroupsMax  *knob.Int // per connection
	PresenceMax    *knob.Int // users of a group
	OrdersMax      *knob.Int // per node
	OrdersTTL      *knob.Duration
	ReplayTTL      *knob.Duration
	ReplayMessages *knob.Int // per user
	ReplayBytes    *knob.Int // per node
	LogMessages    *knob.Int // per group
	LogBytes       *knob.Int // per node
	RetainTTL      *knob.Duration
	RetainBytes    *knob.Int // per node
	ClientRate     *knob.Int // per connection
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		SessionsMax: r.Int(knob.Spec{Name: "user.sessions_max", Unit: "connections", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum connections of one user on this node; further logins are refused."}, 64, 1, 65535),
		UsersMax: r.Int(knob.Spec{Name: "conn.users_max", Unit: "users", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum users logged in on one connection; further logins are refused."}, 32, 1, 4096),
		GroupsMax: r.Int(knob.Spec{Name: "groups.max", Unit: "groups", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum groups with members on this node; joining a new group is refused beyond this limit."}, 65536, 0, 4<<20),
		ConnGroupsMax: r.Int(knob.Spec{Name: "conn.groups_max", Unit: "groups", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum groups that one connection can join."}, 64, 0, 65535),
		PresenceMax: r.Int(knob.Spec{Name: "presence.users_max", Unit: "users", Risk: knob.Medium,
			Help: "Groups with more users than this get no join and leave frames, because every member would be notified about every other member."}, 1000, 0, 1_000_000),
		ClientRate: r.Int(knob.Spec{Name: "client_publish.rate_max", Unit: "messages/s", Risk: knob.Medium,
			Help: "Maximum messages that one connection can publish to groups in a second; further messages are refused with the code rate. 0 refuses all."}, 10, 0, 10_000),
		RetainTTL: r.Duration(knob.Spec{Name: "retain.ttl", Risk: knob.Low,
			Help: "How long the last value of a group is kept, unless its message has a shorter ttl."}, 24*time.Hour, time.Second, 30*24*time.Hour),
		RetainBytes: r.Bytes(knob.Spec{Name: "retain.bytes_max", Risk: knob.Low,
			Help: "Memory limit for the retained last values of all groups, which every node stores; beyond this limit the oldest values are discarded."}, 32<<20, 0, 1<<30),
		OrdersMax: r.Int(knob.Spec{Name: "orders.max", Unit: "orders", Risk: knob.Low,
			Help: "Maximum remembered group membership overrides and bans, at about 150 B each; further overrides and bans are refused."},
			100_000, 0, 10_000_000),
		OrdersTTL: r.Duration(knob.Spec{Name: "orders.ttl", Risk: knob.Low,
			Help: "How long a back end's change of group membership overrides the tokens of new connections. Set it to at least the token lifetime. 0 applies changes to open connections only."},
			time.Hour, 0, 7*24*time.Hour),
		ReplayTTL: r.Duration(knob.Spec{Name: "replay.ttl", Risk: knob.Low,
			Help: "How long a user's replay buffer is kept after their last connection closes, and how long a group's messages are kept for replay. 0 turns replay off."},
			time.Minute, 0, time.Hour),
		ReplayMessages: r.Int(knob.Spec{Name: "replay.messages_max", Unit: "messages", Risk: knob.Low,
			Help: "Messages kept in the replay buffer of each resumable user; a client that missed more gets a gap frame."}, 32, 0, 4096),
		ReplayBytes: r.Bytes(knob.Spec{Name: "replay.bytes_max", Risk: knob.Low,
			Help: "Memory limit for all replay buffers; beyond this limit the least recently used buffers are discarded."},
			64<<20, 0, 64<<30),
		LogMessages: r.Int(knob.Spec{Name: "replay.group_messages_max", Unit: "messages", Risk: knob.Low,
			Help: "Messages kept for each group that has resumable subscriptions; a client that missed more gets a gap frame."}, 1024, 0, 65536),
		LogBytes: r.Bytes(knob.Spec{Name: "replay.group_bytes_max", Risk: knob.Low,
			Help: "Memory limit for the replay buffers of all groups. One group can use an eighth of it."}, 64<<20, 0, 64<<30),
	}
}
