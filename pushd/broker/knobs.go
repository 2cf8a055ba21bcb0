package broker

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Knobs are the settings of publishing.
type Knobs struct {
	MessageBytes *knob.Int // of data
	BodyBytes    *knob.Int // of one /v1/send
	UsersMax     *knob.Int // of one message
	Streams      *knob.Int
	Concurrency  *knob.Int
	Wait         *knob.Duration
	InboxWait    *knob.Duration
	DedupWindow  *knob.Duration
	DedupEntries *knob.Int
}

// NewKnobs declares the knobs.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		MessageBytes: r.Bytes(knob.Spec{Name: "message.bytes_max", Risk: knob.Medium,
			Help: "Maximum size of a message's data; larger messages are refused with reason oversize. An open publish stream keeps its original line limit."},
			64<<10, 1<<10, int64(slab.TailMax/2)),
		BodyBytes: r.Bytes(knob.Spec{Name: "send.body_bytes_max", Risk: knob.Low,
			Help: "Maximum body size of POST /v1/send and /v1/broadcast, including the list of users."}, 1<<20, 4<<10, 64<<20),
		UsersMax: r.Int(knob.Spec{Name: "send.users_max", Unit: "users", Risk: knob.Medium,
			Help: "Maximum users that one message may list."}, 10_000, 1, 1_000_000),
		Streams: r.Int(knob.Spec{Name: "publish.streams_max", Unit: "connections", Risk: knob.Medium,
			Help: "Maximum open POST /v1/publish streams; each uses about 200 KiB."}, 64, 1, 10_000),
		Concurrency: r.Int(knob.Spec{Name: "publish.concurrency", Unit: "goroutines", Risk: knob.Medium, Acts: knob.Restart,
			Help: "Maximum publishers that parse and route messages concurrently, which protects the event loops' CPU. 0 means GOMAXPROCS - loops - 1, at least 1."},
			0, 0, 1024),
		Wait: r.Duration(knob.Spec{Name: "publish.wait", Risk: knob.Low,
			Help: "How long a publish request waits for the outcome on every connection; ?wait= overrides it."},
			2*time.Second, 0, WaitMax),
		InboxWait: r.Duration(knob.Spec{Name: "publish.inbox_wait", Risk: knob.Low,
			Help: "How long a publisher waits when an event loop's queue is full before its messages are dropped with reason inbox_full. Set it as publish.queue_wait or by its older name, publish.inbox_wait."},
			time.Second, 0, WaitMax),
		DedupWindow: r.Duration(knob.Spec{Name: "dedup.window", Risk: knob.Low,
			Help: "How long a message ID is remembered per user; a repeated ID is dropped with reason duplicate. 0 turns deduplication off."},
			time.Minute, 0, time.Hour),
		DedupEntries: r.Int(knob.Spec{Name: "dedup.entries_max", Unit: "ids", Risk: knob.Low, Acts: knob.Restart,
			Help: "Maximum message IDs remembered for deduplication, at 16 bytes each; beyond this limit the oldest are forgotten early."},
			1<<17, 1<<10, 1<<26),
	}
}

// WaitMax limits every wait for outcomes.
const WaitMax = 30 * time.Second
