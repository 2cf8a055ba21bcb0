package broker_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// blockedBegin starts a Begin that must wait, and returns the channel for its result.
func blockedBegin(t *testing.T, relay *broker.Relay) <-chan bool {
	t.Helper()
	began := make(chan bool, 1)
	go func() {
		ok := relay.Begin()
		if ok {
			relay.End()
		}
		began <- ok
	}()
	synctest.Wait()
	if len(began) > 0 {
		t.Fatal("Begin did not wait")
	}
	return began
}

func TestBeginContinuesAsSoonAsTheQueueHasRoom(t *testing.T) {
	f := func(makeRoom func(*broker.Relay)) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			relay := brokertest.New(t).NewRelay()
			for !relay.Full() {
				relay.Add(func() {})
			}
			began, before := blockedBegin(t, relay), time.Now()
			makeRoom(relay)
			if !<-began || time.Since(before) > 0 {
				t.Errorf("Begin failed, or took %v", time.Since(before))
			}
		})
	}
	f((*broker.Relay).Start)
	f((*broker.Relay).Close)
}

func TestOnlyDifferentLanesRunInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		relay, began := brokertest.New(t).NewRelay(), time.Now()
		lanes := []int{1, 1, 2, 3, 0, 0, 2, 1, 2}
		want := []int{0, 1, 0, 0, 2, 3, 4, 4, 5} // the second in which each task starts
		got := make([]atomic.Int64, len(lanes))
		for i, lane := range lanes {
			relay.AddToLane(lane, func() {
				got[i].Store(int64(time.Since(began)/time.Second) + 1)
				time.Sleep(time.Second)
			})
		}
		for range 70 {
			go relay.Run()
			time.Sleep(100 * time.Millisecond)
		}
		for i := range got {
			if second := int(got[i].Load()) - 1; second != want[i] {
				t.Errorf("task %d started in second %d, want %d", i, second, want[i])
			}
		}
	})
}

// A node that stops ends its loops first, and then waits for the goroutines that read its links and its store.
func TestGapsAndStoredMessagesWaitForBusyLoopsButNotForEndedOnes(t *testing.T) {
	f := func(what string, post func(*brokertest.Rig)) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			r := brokertest.New(t)
			r.FakeLoops.SetRoom(0)
			var returned atomic.Bool
			go func() {
				post(r)
				returned.Store(true)
			}()
			if time.Sleep(time.Second); returned.Load() {
				t.Errorf("%s was dropped for a busy loop", what)
			}
			r.FakeLoops.End()
			if time.Sleep(time.Second); !returned.Load() {
				t.Errorf("%s still waits for an ended loop", what)
			}
		})
	}
	f("a gap", func(r *brokertest.Rig) {
		relay := r.NewRelay()
		relay.Begin()
		defer relay.End()
		relay.Gap(func(partition.Name) bool { return true })
	})
	f("a stored message", func(r *brokertest.Rig) {
		r.Arrived(&store.Message{To: []byte("bob"), Seq: 1, Data: []byte(`"data":1}`)})
	})
}

type busyFleet struct {
	brokertest.Fleet
	busy atomic.Bool
}

func (f *busyFleet) Idle() bool { return !f.busy.Load() }

func TestBeginDuringHold(t *testing.T) {
	f := func(end func(*broker.Broker), want bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			r, fleet := brokertest.New(t), &busyFleet{}
			r.Fleet = fleet
			relay, held := r.NewRelay(), make(chan error)
			relay.Add(func() {}) // the Hold waits for it
			go func() { held <- r.Hold(t.Context()) }()
			synctest.Wait()

			began := blockedBegin(t, relay)
			fleet.busy.Store(true)
			time.Sleep(10 * time.Millisecond)
			if len(began) == 0 {
				t.Error("the relay refuses the outcomes that the Hold waits for")
			}
			fleet.busy.Store(false)

			began = blockedBegin(t, relay)
			relay.Start()
			if err := <-held; err != nil {
				t.Fatal(err)
			}
			end(r.Broker)
			if got := <-began; got != want {
				t.Errorf("Begin returned %v", got)
			}
		})
	}
	f((*broker.Broker).Release, true)
	f((*broker.Broker).Leave, false)
}

// Publishers that have taken all receipts wait for the relay's outcomes, so the relay must not compete with them.
func TestRelayReportsOutcomesWhilePublishersAreRefused(t *testing.T) {
	r, fleet := brokertest.New(t), &brokertest.Fleet{Room: 1 << 20}
	r.Fleet = fleet
	var err error
	for err == nil {
		var call broker.Call
		call, err = r.Start(t.Context(), broker.Options{}, parse(t, `{"user":"bob","data":1}`))
		if err == nil {
			t.Cleanup(func() { _, _ = call.Finish(t.Context()) })
		}
	}
	relay := r.NewRelay()
	relay.Begin()
	defer relay.End()
	var got []message.Outcome
	relay.Deliver([][]byte{fleet.Got[0].Body}, routing.Source{}, func(o []message.Outcome, _ *routing.Counts, _ []routing.Counts) { got = o })
	if err != broker.ErrBusy || len(got) != 1 || got[0] != message.Routed {
		t.Errorf("publishers get %v, and the relay reports %v", err, got)
	}
}
