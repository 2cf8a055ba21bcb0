package inbox

import (
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

func (x *box) hears(want ...string) {
	x.t.Helper()
	x.wait(want[len(want)-1], func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		return slices.Equal(x.arrived, want)
	})
}

// Whatever befalls the consumer, each message arrives once and in order.
func TestTailGoesOn(t *testing.T) {
	for name, befall := range map[string]func(x *box, s jetstream.Stream, consumer string) error{
		"deleted": func(_ *box, s jetstream.Stream, consumer string) error {
			return s.DeleteConsumer(t.Context(), consumer)
		},
		"stuck": func(_ *box, s jetstream.Stream, consumer string) error {
			_, err := s.PauseConsumer(t.Context(), consumer, time.Now().Add(time.Hour))
			return err
		},
		"a message goes astray": func(x *box, _ jetstream.Stream, consumer string) error {
			if _, err := x.Conn.SubscribeSync("astray"); err != nil {
				return err
			}
			return x.Conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+streamMessages+"."+consumer, "astray", []byte("1"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := open(t, newStore(t))
			x.write("u", "", "1")
			x.hears("u 1")
			s, err := x.js.Stream(t.Context(), streamMessages)
			if err == nil {
				err = befall(x, s, <-s.ConsumerNames(t.Context()).Name())
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, data := range []string{"2", "3", "4"} {
				x.write("u", "", data)
			}
			x.hears("u 1", "u 2", "u 3", "u 4")
		})
	}
}

// A node that outlives the store's disk goes on with the empty one.
func TestALostStoreIsMadeAnew(t *testing.T) {
	s := newStore(t)
	x := open(t, s)
	follow := func(group string) {
		x.wait("a follower", func() bool { _, err := x.Follow(t.Context(), "u", group, true); return err == nil })
	}
	follow("a")
	follow("b")
	x.write("u", "", "1")
	x.hears("u 1")
	s.end()
	s.dir = t.TempDir()
	s.start()
	x.wait("the store", func() bool { return x.write("u", "id", "2").Err == nil })
	x.hears("u 1", "u 2")
	follow("c")
	x.wait("what is followed now", func() bool { return slices.Equal(x.Follows("u"), []string{"c"}) })
}
