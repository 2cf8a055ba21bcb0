package manager

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

func TestMemoryShortage(t *testing.T) {
	f := func(messages uint64, limit int64, warns bool) {
		t.Helper()
		if got := memoryShortage(&jetstream.StreamState{Msgs: messages, NumSubjects: messages / 5}, limit); (got != "") != warns {
			t.Errorf("%d messages in %d bytes: got %q", messages, limit, got)
		}
	}
	f(5_000_000, 1<<30, false)
	f(10_700_000, 1<<30, true)
	f(10_700_000, 2<<30, false)
	f(10_700_000, 0, false)
}
