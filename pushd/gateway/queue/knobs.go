package queue

import (
	"cmp"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
)

// Knobs are the bounds of queues and what happens at them.
type Knobs struct {
	MessagesMax *knob.Int                    // per connection
	BytesMax    *knob.Int                    // per connection, sum of message bytes
	Soft        *knob.Float                  // percent of a bound at which a connection counts as over soft
	Policy      [push.ClassStored]*knob.Enum // of the classes before ClassStored
	Apps        apps.Set                     // each may have a lower BytesMax
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	policy := func(c push.Class, def push.Policy) *knob.Enum {
		return r.Enum(knob.Spec{Name: "queue." + c.String() + ".policy", Risk: knob.Medium,
			Help: `Overflow policy for the delivery class "` + c.String() + `". It decides what happens when a message of this class arrives at a full queue.`}, int(def), push.PolicyNames)
	}
	k := Knobs{
		MessagesMax: r.Int(knob.Spec{Name: "queue.messages_max", Unit: "messages", Risk: knob.Medium,
			Help: "Maximum number of messages queued for one connection. When the queue is full, the overflow policy for the new message's delivery class decides what happens."}, 1024, 1, 65_536),
		BytesMax: r.Bytes(knob.Spec{Name: "queue.bytes_max", Risk: knob.Medium,
			Help: "Maximum total size of the messages queued for one connection."}, 1<<20, 1<<10, 1<<30),
		Soft: r.Float(knob.Spec{Name: "queue.soft_percent", Unit: "percent", Risk: knob.Low,
			Help: "Warning threshold, as a percentage of the queue limits. A connection whose queue exceeds this threshold is reported as being over its soft limit."}, 50, 1, 100),
	}
	k.Policy[push.ClassNormal] = policy(push.ClassNormal, push.PolicyDropOldest)
	k.Policy[push.ClassVolatile] = policy(push.ClassVolatile, push.PolicyCoalesce)
	return k
}

// Bytes is what may wait for a connection of an application; 0 is none.
func (k *Knobs) Bytes(app uint8) int64 {
	most := k.BytesMax.Get()
	if a := k.Apps.At(app); a != nil {
		return min(most, cmp.Or(a.QueueBytes.Get(), most))
	}
	return most
}
