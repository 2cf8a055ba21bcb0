package router

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/answers"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Knobs are the bounds that the router obeys.
type Knobs struct {
	SessionsMax    *knob.Int // per user
	UsersMax       *knob.Int // per connection
	GroupsMax      *knob.Int // per node
	ConnGroupsMax  *knob.Int // per connection
	PresenceMax    *knob.Int // users of a group
	Revocations    revocation.Knobs
	Answers        answers.Knobs
	ReplayTTL      *recent.TTL
	ReplayMessages *knob.Int // per user
	ReplayBytes    *knob.Int // per node
	PositionTTL    *knob.Duration
	PositionBytes  *knob.Int // per node
	LogMessages    *knob.Int // per group
	LogBytes       *knob.Int // per node
	Policies       *grouppolicy.Lookup
	RetainBytes    *knob.Int // per node
	ClientRate     *knob.Int // per connection
}

// replayBytesLeast is the default of each replay budget on a small machine.
const replayBytesLeast = 64 << 20

const positionBytesLeast = 16 << 20

// FollowMemory raises the defaults that limit the number of users or groups to fit the memory, in bytes.
func (k Knobs) FollowMemory(memory int64) {
	k.GroupsMax.RaiseDefault(memory / (4 << 10) &^ 0xffff)
	k.ReplayBytes.RaiseDefault(memory / 64 &^ (16<<20 - 1))
	k.PositionBytes.RaiseDefault(memory / 256 &^ (16<<20 - 1))
	k.LogBytes.RaiseDefault(memory / 64 &^ (16<<20 - 1))
}

// replayBudget is a limit for replay buffers. A default that follows the machine's memory leaves room for the queues
// if an operator has set a lower limit for all messages.
type replayBudget struct {
	knob     *knob.Int
	messages *slab.Messages
}

func (b replayBudget) Get() int64 {
	if limit := b.knob.Get(); limit <= replayBytesLeast || !b.knob.IsDefault() {
		return limit
	}
	return min(b.knob.Get(), max(replayBytesLeast, b.messages.Max()/8))
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		SessionsMax: r.Int(knob.Spec{Name: "user.sessions_max", Unit: "connections", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum number of connections of one user on this node. Further logins are refused."}, 64, 1, 65535),
		UsersMax: r.Int(knob.Spec{Name: "conn.users_max", Unit: "users", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum number of users logged in on one connection. Further logins are refused."}, 32, 1, 4096),
		GroupsMax: r.Int(knob.Spec{Name: "groups.max", Unit: "groups", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum number of groups that have members on this node. At this limit, a request to join any other group is refused."}, 65536, 0, 8<<20),
		ConnGroupsMax: r.Int(knob.Spec{Name: "conn.groups_max", Unit: "groups", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum number of groups that one connection can join, apart from the groups that its users follow."}, 1000, 0, 65535),
		PresenceMax: r.Int(knob.Spec{Name: "presence.users_max", Unit: "users", Risk: knob.Medium,
			Help: `Maximum number of users in a group for which "join" and "leave" notifications are sent. Larger groups get none, because every member would be notified about every other member.`}, 1000, 0, 1_000_000),
		ClientRate: r.Int(knob.Spec{Name: "client_publish.rate_max", Unit: "messages/s", Risk: knob.Medium,
			Help: `Maximum number of messages that one connection can publish to groups in a second. Further messages are refused with the code "rate". A value of 0 prevents clients from publishing.`}, 10, 0, 10_000),
		Policies: grouppolicy.NewLookup(r),
		RetainBytes: r.Bytes(knob.Spec{Name: "retain.bytes_max", Risk: knob.Low,
			Help: "Memory limit for retained messages. A retained message is a group's last value, which is kept on every node for new subscribers. Beyond this limit, expired and cleared values are discarded first, and then the oldest values."}, 32<<20, 0, 1<<30),
		Revocations: revocation.NewKnobs(r),
		Answers:     answers.NewKnobs(r),
		ReplayTTL: &recent.TTL{Duration: r.Duration(knob.Spec{Name: "replay.ttl", Risk: knob.Low,
			Help: "How long a user's replay buffer is kept after their last connection closes. A group's messages are kept for replay for the same time. While clients wait to log in, the time grows to at most four times this value. A value of 0 turns replay off."},
			time.Minute, 0, time.Hour)},
		ReplayMessages: r.Int(knob.Spec{Name: "replay.messages_max", Unit: "messages", Risk: knob.Low,
			Help: `Number of recent messages that are kept for each user, so that they can be replayed when a client resumes. A client that missed more than this number is notified of the loss with a "gap" frame.`}, 32, 0, 4096),
		ReplayBytes: r.Bytes(knob.Spec{Name: "replay.bytes_max", Risk: knob.Low,
			Help: "Memory limit for all replay buffers. Beyond this limit, the largest buffers lose their oldest messages. In a fleet, the limit is doubled, because a node is also the standby of others."},
			replayBytesLeast, 0, 64<<30),
		PositionTTL: r.Duration(knob.Spec{Name: "replay.position_ttl", Risk: knob.Low,
			Help: `How long the position of a user or group is kept after its replay buffer. A client that returns within this time gets no "gap" frame if it has missed nothing.`},
			24*time.Hour, 0, 7*24*time.Hour),
		PositionBytes: r.Bytes(knob.Spec{Name: "replay.position_bytes_max", Risk: knob.Low,
			Help: `Memory limit for the positions that "replay.position_ttl" keeps. Beyond this limit, the oldest positions are discarded.`},
			positionBytesLeast, 0, 64<<30),
		LogMessages: r.Int(knob.Spec{Name: "replay.group_messages_max", Unit: "messages", Risk: knob.Low,
			Help: `Number of recent messages that are kept for replay in each group with resumable subscriptions. A client that missed more than this number is notified of the loss with a "gap" frame.`}, 1024, 0, 65536),
		LogBytes: r.Bytes(knob.Spec{Name: "replay.group_bytes_max", Risk: knob.Low,
			Help: "Memory limit for the replay buffers of all groups. A single group can use at most one eighth of this limit. Beyond the limit, the largest buffers lose their oldest messages. In a fleet, the limit is doubled, because a node is also the standby of others."}, replayBytesLeast, 0, 64<<30),
	}
}
