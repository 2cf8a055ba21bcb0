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
