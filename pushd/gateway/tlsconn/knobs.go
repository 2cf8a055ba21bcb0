package tlsconn

import "github.com/pushfleet/pushfleet/internal/config/knob"

// Knobs are the hot settings of TLS.
type Knobs struct {
	Rate  *knob.Int
	Most  *knob.Int
	Queue *knob.Int
	Own   *knob.Bool
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		Rate: r.Int(knob.Spec{Name: "tls.handshake_rate_max", Unit: "handshakes/s", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum number of TLS handshakes started per second. Further clients wait. With a value of 0, the only limit is that handshakes use at most half of the cores."}, 0, 0, 1_000_000),
		Most: r.Int(knob.Spec{Name: "tls.handshakes_max", Unit: "handshakes", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Maximum number of concurrent TLS handshakes. Each handshake uses 40 KB of memory. Further clients wait in a queue."}, 1024, 1, 1<<16),
		Queue: r.Int(knob.Spec{Name: "tls.handshakes_waiting_max", Unit: "handshakes", Risk: knob.Medium, Acts: knob.NewConns,
			Help: `Maximum number of clients waiting for a TLS handshake. Each client waits at most for the time set by "handshake.queue_wait_max". Further clients are closed with the reason "tls_busy".`}, 4096, 1, 1<<20),
		Own: r.Bool(knob.Spec{Name: "tls.own_records", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "If on, the node encrypts TLS 1.3 records with its own code after the handshake. This needs 248 bytes per connection, outside the Go heap. Go's TLS library needs 4 to 7 KB per connection."}, true),
	}
}
