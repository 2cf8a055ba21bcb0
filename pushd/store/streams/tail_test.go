//go:build integration

package streams_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Whatever happens to the consumer, each message arrives once and in order.
func TestTailSurvivesItsConsumer(t *testing.T) {
	for name, disturb := range map[string]func(x *inboxtest.Node, s jetstream.Stream, consumer string) error{
		"deleted": func(_ *inboxtest.Node, s jetstream.Stream, consumer string) error {
			return s.DeleteConsumer(t.Context(), consumer)
		},
		"stuck": func(_ *inboxtest.Node, s jetstream.Stream, consumer string) error {
			_, err := s.PauseConsumer(t.Context(), consumer, time.Now().Add(time.Hour))
			return err
		},
		"a message goes astray": func(x *inboxtest.Node, _ jetstream.Stream, consumer string) error {
			if _, err := x.Client.Conn.SubscribeSync("astray"); err != nil {
				return err
			}
			return x.Client.Conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+streams.Messages+"."+consumer, "astray", []byte("1"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := inboxtest.Open(t, inboxtest.NewServer(t))
			x.Store("u", "", "1")
			x.AwaitArrivals("u 1")
			s, err := x.Client.JS.Stream(t.Context(), streams.Messages)
			if err == nil {
				err = disturb(x, s, <-s.ConsumerNames(t.Context()).Name())
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, data := range []string{"2", "3", "4"} {
				x.Store("u", "", data)
			}
			x.AwaitArrivals("u 1", "u 2", "u 3", "u 4")
		})
	}
}
