package session_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// BenchmarkDeliver is the way of a message from the inbox to the socket, a turn
// each, with its write calls; delay is write.coalesce_delay.
func BenchmarkDeliver(b *testing.B) {
	for _, delay := range []string{"0s", "50ms"} {
		b.Run(delay, func(b *testing.B) { deliver(b, "write.coalesce_delay", delay) })
	}
}

func deliver(b *testing.B, set ...string) { sessiontest.DeliverOn(b, sessiontest.New(b, set...)) }
