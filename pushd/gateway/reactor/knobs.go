package reactor

import "github.com/pushfleet/pushfleet/internal/config/knob"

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
			Help: "Maximum number of new connections that are accepted per second. Additional connections wait in the kernel's accept queue. A value of 0 means no limit."},
			0, 0, 1_000_000),
		InboxMax: r.Int(knob.Spec{Name: "inbox.items_max", Unit: "items", Risk: knob.Medium,
			Help: `Maximum number of deliveries queued for one event loop. Further deliveries are dropped with the reason "inbox_full".`},
			1<<18, 1<<10, 1<<24),
		UnsentMax: r.Bytes(knob.Spec{Name: "socket.unsent_bytes_max", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum number of unsent bytes in a socket's kernel buffer (TCP_NOTSENT_LOWAT). Once a message is in that buffer, the node can no longer measure its delay or drop it. This setting does not limit throughput."},
			32<<10, 4<<10, 64<<20),
		IOUring: r.Bool(knob.Spec{Name: "write.io_uring", Risk: knob.Low,
			Help: "If on, the node uses io_uring to write small messages to as many as 64 non-TLS connections in one system call. This saves CPU time during broadcasts. If io_uring is unavailable, the node makes one system call per connection. That is the case before Linux 5.19, and in containers with the default seccomp profile."}, true),
	}
}
