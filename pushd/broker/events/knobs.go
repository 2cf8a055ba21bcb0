package events

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// Knobs are the bounds of what waits for a back end.
type Knobs struct {
	Bytes    *knob.Int
	Retry    *knob.Duration
	Requests *knob.Int
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		Bytes: r.Bytes(knob.Spec{Name: "events.bytes_max", Risk: knob.Medium,
			Help: `Size of the queue of events for the back end. When the queue is full, messages from clients are refused with the error "busy". When it is half full, presence and acknowledgement events are dropped.`},
			16<<20, 64<<10, 1<<30),
		Retry: r.Duration(knob.Spec{Name: "events.retry_max", Risk: knob.Low,
			Help: "How long the node retries an event that the back end has refused. After this time, the event is dropped. Events are not dropped while the back end is unreachable or responds with 429, 502, 503 or 504."},
			15*time.Minute, time.Second, 7*24*time.Hour),
		Requests: r.Int(knob.Spec{Name: "events.requests_max", Unit: "requests", Risk: knob.Medium,
			Help: `Number of requests that a node sends to an HTTP back end at a time. Raise it if the back end is slow. Above 1, only the events of each user or group stay in order, so "seq" can fall from one request to the next.`},
			1, 1, requestsMax),
	}
}
