package reactor

import "github.com/pushfleet/pushfleet/internal/knob"

// Knobs are the hot settings of all loops of a node.
type Knobs struct {
	AcceptRate *knob.Int // connections per second and node
	InboxMax   *knob.Int // items per loop
	UnsentMax  *knob.Int // bytes per socket
	IOUring    *knob.Bool
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		AcceptRate: r.Int(knob.Spec{Name: "accept.rate_max", Unit: "connections/s", Risk: knob.Medium,
			Help: "Maximum new connections per second; the rest wait in the kernel's accept queue. 0 means no limit."},
			0, 0, 1_000_000),
		InboxMax: r.Int(knob.Spec{Name: "inbox.items_max", Unit: "items", Risk: knob.Medium,
			Help: "Maximum deliveries queued for one event loop; more are dropped with reason inbox_full. Set it as loop.queue_items_max or by its older name, inbox.items_max."},
			1<<18, 1<<10, 1<<24),
		UnsentMax: r.Bytes(knob.Spec{Name: "socket.unsent_bytes_max", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum unsent bytes in a socket's kernel buffer (TCP_NOTSENT_LOWAT). The node can neither measure nor drop messages in that buffer. This knob does not limit throughput."},
			32<<10, 4<<10, 64<<20),
		IOUring: r.Bool(knob.Spec{Name: "write.io_uring", Risk: knob.Low,
			Help: "Write small messages to up to 64 plaintext connections with one system call, which saves CPU in broadcasts. Without io_uring (Linux before 5.19, or the default seccomp profile of a container), each connection gets its own call."}, true),
	}
}
