package broker

import (
	"math/bits"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// Knobs are the settings of publishing.
type Knobs struct {
	MessageBytes *knob.Int // of data
	BodyBytes    *knob.Int // of one /v1/send
	UsersMax     *knob.Int // of one message
	Streams      *knob.Int
	Concurrency  *knob.Int
	BudgetBytes  *knob.Int
	Wait         *knob.Duration
	InboxWait    *knob.Duration
	DedupWindow  *knob.Duration
	DedupEntries *knob.Int
}

// NewKnobs declares the knobs.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		MessageBytes: r.Bytes(knob.Spec{Name: "message.bytes_max", Risk: knob.Medium,
			Help: `Maximum size of a message's data. Larger messages are refused with the reason "oversize". A publish stream that is already open keeps the maximum line length that applied when it was opened.`},
			64<<10, 1<<10, messageBytesLimit),
		BodyBytes: r.Bytes(knob.Spec{Name: "send.body_bytes_max", Risk: knob.Low,
			Help: "Maximum body size of POST /v1/send and /v1/broadcast, including the list of users."}, 1<<20, 4<<10, 64<<20),
		UsersMax: r.Int(knob.Spec{Name: "send.users_max", Unit: "users", Risk: knob.Medium,
			Help: "Maximum number of users that one message can be addressed to."}, 10_000, 1, 1_000_000),
		Streams: r.Int(knob.Spec{Name: "publish.streams_max", Unit: "connections", Risk: knob.Medium,
			Help: "Maximum number of publish streams (POST /v1/publish) that can be open at once. Each stream uses about 200 KiB."}, 64, 1, 10_000),
		Concurrency: r.Int(knob.Spec{Name: "publish.concurrency", Unit: "goroutines", Risk: knob.Medium, Acts: knob.Restart,
			Help: "Maximum number of publishers that parse and route messages concurrently. The limit keeps publishers from taking CPU time away from the event loops. With a value of 0, the limit is GOMAXPROCS minus the number of event loops minus 1, but at least 1."},
			0, 0, 1024),
		BudgetBytes: r.Bytes(knob.Spec{Name: "publish.budget_bytes", Risk: knob.Medium,
			Help: "Size of each application's publish budget, which limits the work in progress. A request counts as at least 4 KiB. With a value of 0, the size is 10 MiB for each core, up to 12 MiB. The size is never below 1 MiB."},
			0, 0, 64<<30),
		Wait: r.Duration(knob.Spec{Name: "publish.wait", Risk: knob.Low,
			Help: `How long a publish request waits for the delivery result from every target connection. A request can override this time with the "wait" query parameter.`},
			2*time.Second, 0, WaitMax),
		InboxWait: r.Duration(knob.Spec{Name: "publish.inbox_wait", Risk: knob.Low,
			Help: `How long a publisher waits when an event loop's queue is full. After this time, the publisher's messages are dropped with the reason "inbox_full".`},
			time.Second, 0, WaitMax),
		DedupWindow: r.Duration(knob.Spec{Name: "dedup.window", Risk: knob.Low,
			Help: `How long a message ID is remembered per user or group. A message that repeats a remembered ID is dropped with the reason "duplicate". A value of 0 turns deduplication off.`},
			time.Minute, 0, time.Hour),
		DedupEntries: r.Int(knob.Spec{Name: "dedup.entries_max", Unit: "ids", Risk: knob.Low, Acts: knob.Restart,
			Help: "Maximum number of message IDs that are remembered for deduplication. The default follows the memory, with about one ID for each 4 KiB. The memory is allocated as needed: 16 bytes for each ID, and about 80 more in a fleet. Near this limit, the oldest IDs are forgotten early, and the node reports the problem dedup_short."},
			1<<17, 1<<10, 1<<26),
	}
}

// FollowMemory raises the default number of IDs to fit the memory, in bytes.
func (k Knobs) FollowMemory(memory int64) {
	k.DedupEntries.RaiseDefault(1 << bits.Len64(uint64(min(memory, 64<<30)/(6<<10)))) // the table's size is a power of two
}

// WaitMax limits every wait for outcomes.
const WaitMax = 30 * time.Second

// messageBytesLimit leaves about half of slab.TailMax for the other fields of a frame.
const messageBytesLimit = 1_048_552
