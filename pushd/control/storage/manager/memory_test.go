package manager

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

func TestMemoryShortage(t *testing.T) {
	f := func(messages, users uint64, limit int64, warns bool) {
		t.Helper()
		if got := memoryShortage(&jetstream.StreamState{Msgs: messages, NumSubjects: users}, limit); (got != "") != warns {
			t.Errorf("%d messages of %d users in %d bytes: got %q", messages, users, limit, got)
		}
	}
	f(10_700_000, 2_140_000, 1<<30, false)
	f(10_700_000, 2_140_000, 512<<20, true)
	f(5_000_000, 5_000_000, 1<<30, true)
	f(5_000_000, 5_000_000, 0, false)
	f(0, 0, 128<<20, false)
}
