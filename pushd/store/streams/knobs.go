package streams

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// Knobs are the settings of the store.
type Knobs struct {
	Messages   *knob.Int // of one user or group
	Each       *knob.Int // bytes of one user or group
	Age        *knob.Duration
	Bytes      *knob.Int // of the whole store
	Trim       *knob.Int // messages that lowering Messages, Age or Bytes may delete
	Tries      *knob.Int
	Timeout    *knob.Duration
	Writes     *knob.Int
	WriteBytes *knob.Int
	Cache      *knob.Int
	// Groups returns the limits in the item groups, which replace Messages and Age.
	Groups func() grouppolicy.Limits
}

// NewKnobs declares the knobs in r.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		Groups: func() grouppolicy.Limits { return "" },
		Messages: r.Int(knob.Spec{Name: "inbox.messages_max", Unit: "messages", Risk: knob.Medium,
			Help: `Maximum number of stored messages per user or group. This setting applies to the whole fleet, except to groups with their own limit. Beyond this limit, the oldest message is deleted. A client that had not received it is notified with a "gap" frame.`}, 100, 1, 100_000),
		Each: r.Bytes(knob.Spec{Name: "inbox.user_bytes_max", Risk: knob.Medium,
			Help: `Maximum total size of the stored messages per user or group. Beyond this limit, the oldest are skipped. A client that had not received them is notified with a "gap" frame.`}, 8<<20, 1<<10, 1<<32),
		Age: r.Duration(knob.Spec{Name: "inbox.age_max", Risk: knob.Medium,
			Help: "How long a stored message is kept. This setting applies to the whole fleet, except to groups with their own limit."}, 72*time.Hour, time.Minute, 365*24*time.Hour),
		Bytes: r.Bytes(knob.Spec{Name: "inbox.bytes_max", Risk: knob.High,
			Help: "Disk limit for all stored messages on each replica. This setting applies to the whole fleet. Beyond this limit, the oldest messages are deleted."}, 4<<30, 1<<20, 1<<44),
		Trim: r.Int(knob.Spec{Name: "inbox.trim_max", Unit: "messages", Risk: knob.High,
			Help: `Maximum number of stored messages that may be deleted when you lower "inbox.messages_max", "inbox.age_max", "inbox.bytes_max" or a limit in the item "groups". If more would be deleted, the store keeps its old limits.`}, 0, 0, 1<<40),
		Tries: r.Int(knob.Spec{Name: "inbox.tries_max", Unit: "deliveries", Risk: knob.Low,
			Help: `Maximum number of times that stored messages are delivered to a user who reconnects and does not acknowledge them. After that, the messages are not delivered again, and are reported as "parked".`}, 10, 1, 1_000_000),
		Timeout: r.Duration(knob.Spec{Name: "inbox.timeout", Risk: knob.Low,
			Help: `How long a publisher waits for the store to accept a message. After this time, the message is refused with the reason "store".`},
			5*time.Second, 10*time.Millisecond, 30*time.Second),
		Writes: r.Int(knob.Spec{Name: "inbox.writes_max", Unit: "messages", Risk: knob.Low, Acts: knob.Restart,
			Help: "Maximum number of concurrent writes to the message store. Beyond this limit, publishers wait."}, 4096, 16, 1<<20),
		WriteBytes: r.Bytes(knob.Spec{Name: "inbox.write_bytes_max", Risk: knob.Low,
			Help: "Maximum total size of a node's concurrent writes to the message store. Beyond this limit, publishers wait. Each replica holds several copies of a write in progress."}, 64<<20, 1<<20, 1<<30),
		Cache: r.Bytes(knob.Spec{Name: "inbox.cache_bytes_max", Risk: knob.Low,
			Help: "Memory limit for the cache of stored messages, which holds them for 5 to 30 s when many clients reconnect at once. Messages that do not fit are read from the store again."}, 128<<20, 0, 1<<36),
	}
}

// GroupsKnob is the knob of the item groups.
const GroupsKnob = "config.groups"

// IsRetention reports whether the named knob is a retention limit.
func (k Knobs) IsRetention(name string) bool {
	return name == k.Messages.Name() || name == k.Age.Name() || name == k.Bytes.Name() || name == GroupsKnob
}

// RenewAdmissions returns how often a user's admissions are written again while they are in use. The store keeps them
// for twice inbox.age_max, so they outlast the user's last connection by at least one and a half times that age.
func (k Knobs) RenewAdmissions() time.Duration { return k.Age.Get() / 4 }
