package manager

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/inbox"
)

func TestMemoryShortage(t *testing.T) {
	f := func(messages, users uint64, limit int64, warns bool) {
		t.Helper()
		if got := memoryShortage(inbox.Sizes{Messages: jetstream.StreamState{Msgs: messages, NumSubjects: users}}, limit); (got != "") != warns {
			t.Errorf("%d messages of %d users in %d bytes: got %q", messages, users, limit, got)
		}
	}
	f(10_700_000, 2_140_000, 1<<30, false)
	f(10_700_000, 2_140_000, 512<<20, true)
	f(5_000_000, 5_000_000, 1<<30, true)
	f(5_000_000, 5_000_000, 0, false)
	f(0, 0, 128<<20, false)
}

func TestMemoryShortageCountsAcknowledgementsAndFollows(t *testing.T) {
	f := func(acks, followers uint64, limit int64, warns bool) {
		t.Helper()
		sizes := inbox.Sizes{Acks: jetstream.StreamState{Msgs: acks, Bytes: 80 * acks}, Follows: jetstream.StreamState{Msgs: followers, Bytes: 200 * followers}}
		if got := memoryShortage(sizes, limit); (got != "") != warns {
			t.Errorf("%d acknowledgements and %d followers in %d bytes: got %q", acks, followers, limit, got)
		}
	}
	f(300_000, 300_000, 1<<30, false)
	f(300_000, 300_000, 640<<20, true)
	f(2_000_000, 0, 1<<30, true)
	f(2_000_000, 1_000_000, 6<<30, false)
	f(2_000_000, 1_000_000, 0, false)
}
