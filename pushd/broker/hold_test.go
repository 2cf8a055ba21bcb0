package broker_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// closedStore is a store that is configured and takes no writes, as while it opens.
type closedStore struct{ broker.Inbox }

func (closedStore) Keeps() bool             { return true }
func (closedStore) Write(*store.Write) bool { return false }
func (closedStore) Patience() time.Duration { return time.Minute }

// While requests overlap, some batch always waits for room. Hold must succeed all the same.
func TestHoldUnderSteadyBackpressure(t *testing.T) {
	f := func(class string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			r := brokertest.New(t, "publish.concurrency", "1")
			r.Inbox = closedStore{}
			r.FakeLoops.SetRoom(0)
			var senders sync.WaitGroup
			for i := range 100 {
				senders.Go(func() {
					time.Sleep(time.Duration(i) * 100 * time.Millisecond)
					_, _ = r.Publish(t.Context(), broker.Options{}, parse(t, `{"user":"bob","data":1,"class":"`+class+`"}`))
				})
			}
			time.Sleep(time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			if err := r.Hold(ctx); err != nil {
				t.Errorf("class %s: %v", class, err)
			} else {
				r.Release()
			}
			r.Drain()
			senders.Wait()
		})
	}
	f("normal")
	f("stored")
}

func TestFailedHoldResumesPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := brokertest.New(t, "publish.concurrency", "2")
		s := openStream(t, r)
		s.Begin()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if r.Hold(ctx) == nil {
			t.Fatal("Hold succeeded while a batch was under way")
		}
		s.End()
		if c, err := r.Publish(t.Context(), broker.Options{}, parse(t, `{"user":"bob","data":1}`)); err != nil || c.Delivered != 1 {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

// The last Hold of a node that stops is followed by the end of its links, so nothing may be published after it.
func TestNothingIsPublishedAfterTheLastHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := brokertest.New(t)
		stream, err := r.OpenStream(broker.Caller{}, false)
		if err != nil || r.Hold(t.Context()) != nil {
			t.Fatal("no stream or no hold", err)
		}
		var waiting sync.WaitGroup
		waiting.Go(func() {
			if _, err := r.Publish(t.Context(), broker.Options{}, parse(t, `{"user":"bob","data":1}`)); err != broker.ErrDraining {
				t.Errorf("a message that waited for the hold: %v", err)
			}
		})
		synctest.Wait()
		r.Drain()
		r.Release()
		waiting.Wait()

		began := time.Now()
		time.AfterFunc(time.Second, stream.Close)
		if err := r.Hold(t.Context()); err != nil || time.Since(began) < time.Second {
			t.Fatalf("the hold has not waited for the stream: %v", err)
		}
		r.Release()
	})
}
