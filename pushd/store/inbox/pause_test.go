package inbox

import (
	"context"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
)

func TestWritesWaitDuringAPause(t *testing.T) {
	s := newStore(t)
	stopping := openWith(t, s, func(c *Config) {
		c.Node, c.Peers = "stopping", func() (_, _ []string) { return []string{"other"}, nil }
	}, "inbox.timeout", "30s")
	other := open(t, s, "inbox.timeout", "30s")
	first := other.write("ann", "", "before")
	const writes, firstTicket = 20, 1 << 20
	stopping.PauseWrites(t.Context(), func(ctx context.Context) {
		for i := range uint32(writes) {
			if !other.Write(&store.Write{To: []byte("ann"), Data: []byte("during"), Ticket: firstTicket + i}) {
				t.Fatal("a write was not accepted")
			}
		}
		for range 5 { // each round trip gives a write the time to be stored
			other.expect(other.read("ann", 0), "before")
		}
	})
	for i := range uint32(writes) {
		if o := other.outcome(firstTicket + i); o.Err != nil || o.Seq != first.Seq+1+uint64(i) {
			t.Errorf("write %d after position %d: %+v", i, first.Seq, o)
		}
	}
}

func TestPauseEndsWithoutAResume(t *testing.T) {
	s := newStore(t)
	x := open(t, s, "inbox.timeout", "200ms")
	if _, err := x.Conn.Request(subjectPause, []byte("crashes"), patience); err != nil {
		t.Fatal(err)
	}
	x.wait("a stored message", func() bool { return x.write("ann", "", "1").Err == nil })
}
