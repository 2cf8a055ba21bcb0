package broker_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// slowStore stores 1,000 messages a second. With blocks, the publisher spends that time in its slot.
type slowStore struct {
	closedStore
	broker *broker.Broker
	blocks bool
	freeAt time.Time
}

func (s *slowStore) Write(w *store.Write) bool {
	ticket, stored := w.Ticket, make(chan struct{})
	s.freeAt = time.Now().Add(max(time.Until(s.freeAt), 0) + time.Millisecond)
	time.AfterFunc(time.Until(s.freeAt), func() {
		s.broker.Stored(ticket, store.WriteResult{Seq: 1})
		close(stored)
	})
	if s.blocks {
		<-stored
	}
	return true
}

// busyBroker returns a broker with a busy CPU and a slowStore.
func busyBroker(t *testing.T, blocks bool) *broker.Broker {
	r, began := brokertest.New(t, "publish.concurrency", "1"), time.Now()
	config := r.Broker.Config
	config.CPU = &overload.CPU{Limit: func() float64 { return 0.07 }, Spent: func() time.Duration { return time.Since(began) }}
	r.Broker = broker.New(config)
	r.Broker.Clock = func() int64 { return int64(time.Since(began)) }
	r.Broker.Receipts = receipt.NewTable(receipt.OpenMax)
	r.FakeLoops.Receipts = r.Broker.Receipts
	r.Apps = apps.New(knob.NewRegistry(), []string{"quiet"})
	r.Inbox = &slowStore{broker: r.Broker, blocks: blocks}
	return r.Broker
}

// slowBroker returns a function that publishes to a busyBroker.
func slowBroker(t *testing.T, blocks bool) (publish func(user string, mayRefuse bool) error) {
	r := busyBroker(t, blocks)
	return func(user string, mayRefuse bool) error {
		_, err := r.Publish(t.Context(), broker.Options{Wait: time.Second, MayRefuse: mayRefuse}, parse(t, `{"user":"`+user+`","data":1,"class":"stored"}`))
		return err
	}
}

func TestOverloadIsRefused(t *testing.T) {
	f := func(blocks bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			publish := slowBroker(t, blocks)
			var timely, refused atomic.Int64
			var publishers sync.WaitGroup
			end := time.Now().Add(15 * time.Second)
			for range 3000 {
				publishers.Go(func() {
					for at := time.Now(); at.Before(end); at = time.Now() {
						if err := publish("bob", true); err == broker.ErrBusy {
							refused.Add(1)
						} else if err == nil && time.Since(at) < time.Second {
							timely.Add(1)
						}
					}
				})
			}
			time.Sleep(10 * time.Second)
			timely.Store(0)
			refused.Store(0)
			for time.Now().Before(end) {
				if publish("quiet:ann", true) != nil || publish("bob", false) != nil {
					t.Error("a quiet application or an internal caller was refused")
				}
			}
			if timely.Load() < 4500 || refused.Load() == 0 || refused.Load() > timely.Load() {
				t.Errorf("blocks %v: %d calls were served in time and %d refused, in 5 s", blocks, timely.Load(), refused.Load())
			}
			publishers.Wait()

			time.Sleep(5 * time.Second)
			for range 900 {
				publishers.Go(func() {
					if err := publish("bob", true); err != nil {
						t.Errorf("a burst after the overload: %v", err)
					}
				})
			}
			publishers.Wait()
		})
	}
	f(true)
	f(false)
}

func TestLargeCallsAreLimitedByMemory(t *testing.T) {
	r := brokertest.New(t)
	r.Broker.Receipts = receipt.NewTable(receipt.OpenMax)
	r.Apps = apps.New(knob.NewRegistry(), []string{"quiet"})
	var calls []broker.Call
	start := func(user string, size int) error {
		call, err := r.Start(t.Context(), broker.Options{MayRefuse: true}, parse(t, `{"user":"`+user+`","data":"`+strings.Repeat("x", size)+`"}`))
		if err == nil {
			calls = append(calls, call)
		}
		return err
	}
	for range 2 { // finished and refused calls free their memory
		for range 400 {
			if err := start("bob", 60_000); err != nil && err != broker.ErrBusy {
				t.Fatal(err)
			}
		}
		if want := (16 << 20) / 60_000; len(calls) < want || len(calls) > want+1 {
			t.Errorf("%d calls are in progress, want %d", len(calls), want)
		}
		if start("bob", 100) != nil || start("quiet:ann", 60_000) != nil {
			t.Error("a small call or another application was refused")
		}
		for i := range calls {
			_, _ = calls[i].Finish(t.Context())
		}
		calls = nil
	}
}

func TestStreamsSlowDownBeforeOtherApplicationsSuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := busyBroker(t, false)
		b.CPU.Busy() // begins the measurement
		time.Sleep(time.Second)
		const streams, each = 8, 1000
		began := time.Now()
		var flood sync.WaitGroup
		for range streams {
			m := parse(t, `{"user":"bob","class":"stored","data":"`+strings.Repeat("x", 8000)+`"}`)
			s, err := b.OpenStream(broker.Caller{}, true)
			if err != nil {
				t.Fatal(err)
			}
			flood.Go(func() {
				defer s.Close()
				for range each {
					s.Begin()
					s.Add(m)
					s.End()
				}
				if _ = s.Receipt.Wait(t.Context()); s.Receipt.Counts().Stored != each {
					t.Errorf("a stream has the outcomes %+v", s.Receipt.Counts())
				}
			})
		}
		for _, user := range []string{"quiet:ann", "bob"} {
			time.Sleep(time.Second)
			at := time.Now()
			counts, err := b.Publish(t.Context(), broker.Options{Wait: time.Second, MayRefuse: true}, parse(t, `{"user":"`+user+`","data":1,"class":"stored"}`))
			if counts.Stored != 1 || time.Since(at) > 250*time.Millisecond {
				t.Errorf("%s: %+v, %v after %v", user, counts, err, time.Since(at))
			}
		}
		if flood.Wait(); time.Since(began) > (streams*each+10)*time.Millisecond {
			t.Errorf("the flood took %v, so the store was not kept busy", time.Since(began))
		}
	})
}

func TestCallsWithManyUsersCountAsMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := busyBroker(t, false)
		b.CPU.Spent = func() time.Duration { return 0 } // the disk is the limit
		began, options := time.Now(), broker.Options{Wait: time.Second, MayRefuse: true}
		var flood sync.WaitGroup
		for range 100 {
			m := parse(t, `{"users":[`+strings.Repeat(`"bob",`, 299)+`"bob"],"class":"stored","data":1}`)
			flood.Go(func() {
				if counts, err := b.Publish(t.Context(), options, m); err != broker.ErrBusy && counts.Stored != 300 {
					t.Errorf("neither refused nor stored: %+v, %v", counts, err)
				}
			})
			synctest.Wait()
		}
		if counts, err := b.Publish(t.Context(), options, parse(t, `{"user":"quiet:ann","data":1,"class":"stored"}`)); counts.Stored != 1 {
			t.Errorf("the quiet application got %+v, %v", counts, err)
		}
		if flood.Wait(); time.Since(began) > 6*time.Second {
			t.Errorf("the backlog lasted %v", time.Since(began))
		}
	})
}

func TestStoredMessageIsAwaitedWithoutAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := busyBroker(t, false)
		counts, err := b.Publish(t.Context(), broker.Options{MayRefuse: true}, parse(t, `{"user":"bob","data":1,"class":"stored"}`))
		if err != nil || counts.Stored != 1 || b.Receipts.Opened() > 0 {
			t.Errorf("got %+v, %v, with %d open receipts", counts, err, b.Receipts.Opened())
		}
	})
}

func TestBurstOfCallsWithManyUsersIsNotRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := busyBroker(t, false)
		var burst sync.WaitGroup
		for range 60 { // 18 s of work
			m := parse(t, `{"users":[`+strings.Repeat(`"bob",`, 299)+`"bob"],"class":"stored","data":1}`)
			burst.Go(func() {
				if counts, err := b.Publish(t.Context(), broker.Options{Wait: time.Second, MayRefuse: true}, m); counts.Stored != 300 {
					t.Errorf("got %+v, %v", counts, err)
				}
			})
			synctest.Wait()
		}
		burst.Wait()
	})
}

func TestLongListOfUsersDoesNotFillTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, options := busyBroker(t, false), broker.Options{Wait: time.Second, MayRefuse: true}
		var bulk sync.WaitGroup
		defer bulk.Wait()
		bulk.Go(func() {
			m := parse(t, `{"users":[`+strings.Repeat(`"bob",`, 9999)+`"bob"],"class":"stored","data":1}`)
			if counts, err := b.Publish(t.Context(), options, m); counts.Stored != 10000 {
				t.Errorf("the long list got %+v, %v", counts, err)
			}
		})
		synctest.Wait()
		expectQuietApplicationWorks(t, b)
	})
}

func TestRefusedMessagesAreNotCountedAsPublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, meter := busyBroker(t, false), traffic.New()
		options := broker.Options{Caller: broker.Caller{Token: "web", Meter: meter}, Wait: time.Second, MayRefuse: true}
		var flood sync.WaitGroup
		var stored atomic.Uint64
		for range 100 {
			m := parse(t, `{"users":[`+strings.Repeat(`"quiet:bob",`, 299)+`"quiet:bob"],"class":"stored","data":1}`)
			flood.Go(func() {
				_ = b.Admit(m) // there is no rate limit
				counts, err := b.Publish(t.Context(), options, m)
				if stored.Add(counts.Stored); err != nil {
					meter.Refused("web", "busy", "")
				}
			})
			synctest.Wait()
		}
		flood.Wait()
		refusals := meter.Refusals()
		published, refused := b.Apps.At(1).Figures(0).Published, refusals[0].Total+refusals[0].Extra
		if published != stored.Load() || published+refused != 30000 {
			t.Errorf("%d of 30000 were stored, but %d count as published and %d as refused", stored.Load(), published, refused)
		}
	})
}

func TestStreamedListsOfUsersWaitForTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := busyBroker(t, false)
		var flood sync.WaitGroup
		defer flood.Wait()
		for range 30 {
			m := parse(t, `{"users":[`+strings.Repeat(`"bob",`, 99)+`"bob"],"class":"stored","data":1}`)
			s, err := b.OpenStream(broker.Caller{}, true)
			if err != nil || !s.NeedsOwnTurn(m) {
				t.Fatal("the message would not wait:", err)
			}
			flood.Go(func() {
				defer s.Close()
				s.BeginWith(m)
				s.Add(m)
				s.End()
				_ = s.Receipt.Wait(t.Context())
			})
			synctest.Wait()
		}
		expectQuietApplicationWorks(t, b)
	})
}

func expectQuietApplicationWorks(t *testing.T, b *broker.Broker) {
	t.Helper()
	began := time.Now()
	counts, err := b.Publish(t.Context(), broker.Options{Wait: time.Second, MayRefuse: true}, parse(t, `{"user":"quiet:ann","data":1,"class":"stored"}`))
	if counts.Stored != 1 || time.Since(began) > 500*time.Millisecond {
		t.Errorf("the quiet application got %+v, %v after %v", counts, err, time.Since(began))
	}
}

func TestSnapshotHasTheBusiestStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := busyBroker(t, false)
		f := func(streams []*broker.Stream, busy, reading time.Duration, want float64) {
			t.Helper()
			for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(reading) {
				for _, s := range streams {
					s.Begin()
					time.Sleep(busy)
					s.End()
				}
			}
			if got := b.Snapshot().StreamBusy; got < want-0.02 || got > want+0.02 {
				t.Errorf("%d streams, busy for %v, reading for %v: share %.2f, want %.2f", len(streams), busy, reading, got, want)
			}
		}
		var streams []*broker.Stream
		for range 2 {
			s, err := b.OpenStream(broker.Caller{}, true)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			streams = append(streams, s)
		}
		f(streams[:1], 90*time.Millisecond, 10*time.Millisecond, 0.9)
		f(streams, 20*time.Millisecond, 60*time.Millisecond, 0.2)
		f(nil, 0, time.Minute, 0)

		b.Fleet = &brokertest.Fleet{Room: 1} // the outcome does not come
		if err := streams[0].Launch(parse(t, `{"user":"bob","data":1}`)); err != nil {
			t.Fatal(err)
		}
		streams[0].Collect(time.Minute, func() {}, func(receipt.Counts) {})
		if b.Snapshot().StreamBusy < 0.45 {
			t.Errorf("share %.2f after a minute of reading and a minute of waiting", b.Snapshot().StreamBusy)
		}
	})
}

func TestLargeCallsKeepTheirPlacesUntilOtherNodesRespond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, others := busyBroker(t, false), &brokertest.Fleet{Room: 1000}
		b.Fleet = others
		b.CPU.Busy() // begins the measurement
		time.Sleep(time.Second)
		const size = 16 * overload.RequestBytes
		for range 100 {
			m := parse(t, `{"user":"bob","data":"`+strings.Repeat("x", size-2)+`"}`)
			if _, err := b.Publish(t.Context(), broker.Options{Wait: 100 * time.Millisecond, MayRefuse: true}, m); err != nil {
				break
			}
		}
		if want := 256 / 16; len(others.Got) != want {
			t.Errorf("%d messages were sent to nodes that do not respond, want %d", len(others.Got), want)
		}
		time.Sleep(time.Minute) // until the calls are closed
	})
}

func TestFullBudgetOfTheStoreHoldsUpNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, options := busyBroker(t, false), broker.Options{Wait: time.Second, MayRefuse: true}
		const stored = `{"user":"bob","data":1,"class":"stored"}`
		var burst sync.WaitGroup
		defer burst.Wait()
		for range 300 {
			m := parse(t, stored)
			burst.Go(func() { _, _ = b.Publish(t.Context(), options, m) })
		}
		synctest.Wait()
		if got := b.Snapshot().Waiting; got != 300-256 {
			t.Errorf("%d requests wait", got)
		}
		f := func(body string, want bool) {
			t.Helper()
			if got := b.MayStart(parse(t, body)); got != want {
				t.Errorf("%s may start: %t", body, got)
			}
		}
		f(stored, false)
		f(`{"user":"bob","data":1}`, true)
		f(`{"user":"quiet:ann","data":1,"class":"stored"}`, true)
	})
}

func TestFloodToGroupsLeavesABoundedBacklog(t *testing.T) {
	f := func(name string, publish func(t *testing.T, b *broker.Broker)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := busyBroker(t, false)
				b.CPU.Busy() // begins the measurement
				time.Sleep(time.Second)
				for range 400 {
					if _, err := b.Router.GroupJoin("hall", 0); err != nil {
						t.Fatal(err)
					}
				}
				loops := b.Loops.(*brokertest.Loops)
				loops.Hold = true
				var flood sync.WaitGroup
				flood.Go(func() { publish(t, b) })
				time.Sleep(5 * time.Second)
				backlog := len(loops.Seen())
				if backlog == 0 || backlog > overload.BudgetMin/(8<<10) {
					t.Errorf("%d messages wait for the loop", backlog)
				}
				if !b.MayStart(parse(t, `{"user":"quiet:ann","data":1}`)) {
					t.Error("another application has to wait")
				}
				loops.ReleaseHeld()
				if flood.Wait(); len(loops.Seen()) != 1000 {
					t.Errorf("%d of 1000 messages have reached the loop", len(loops.Seen()))
				}
			})
		})
	}
	requests := func(body string, wait time.Duration) func(*testing.T, *broker.Broker) {
		return func(t *testing.T, b *broker.Broker) {
			for range 1000 {
				if _, err := b.Publish(t.Context(), broker.Options{Wait: wait, MayRefuse: true}, parse(t, body)); err != nil {
					t.Error(err)
				}
			}
		}
	}
	f("no wait", requests(`{"group":"hall","data":1}`, 0))
	f("short wait", requests(`{"groups":["hall","empty"],"data":1}`, time.Millisecond))
	f("stream", func(t *testing.T, b *broker.Broker) {
		s, err := b.OpenStream(broker.Caller{}, true)
		if err != nil {
			t.Error(err)
			return
		}
		defer s.Close()
		for range 1000 {
			s.Begin()
			s.Add(parse(t, `{"group":"hall","data":1}`))
			s.End()
		}
	})
}

// The publisher's node has no clients and is idle, while the nodes of the members have fallen behind.
func TestMembersOnOtherNodesCount(t *testing.T) {
	f := func(name string, members uint64, wantInFlight int, flood func(t *testing.T, b *broker.Broker)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, others := busyBroker(t, false), &brokertest.Fleet{Room: 2000}
				b.Fleet, b.CPU.Spent = others, func() time.Duration { return 0 }
				if _, err := b.Publish(t.Context(), broker.Options{}, parse(t, `{"group":"hall","data":1}`)); err != nil {
					t.Fatal(err)
				}
				b.NewRelay().Finished(0, others.Got, []message.Outcome{message.Routed}, &routing.Counts{push.DropNone: members})
				others.Got = nil
				var running sync.WaitGroup
				running.Go(func() { flood(t, b) })
				time.Sleep(5 * time.Second)
				synctest.Wait()
				if got := len(others.Got); got != wantInFlight {
					t.Errorf("%d messages wait for the other nodes, want %d", got, wantInFlight)
				}
				for _, other := range []string{`{"group":"quiet:hall","data":1}`, `{"user":"bob","data":1}`} {
					if !b.MayStart(parse(t, other)) {
						t.Errorf("%s has to wait", other)
					}
				}
				b.Drain()
				running.Wait()
				time.Sleep(time.Minute) // until the calls are closed
			})
		})
	}
	requests := func(t *testing.T, b *broker.Broker) {
		for range 1000 {
			_, _ = b.Publish(t.Context(), broker.Options{MayRefuse: true}, parse(t, `{"group":"hall","data":1}`))
		}
	}
	stream := func(t *testing.T, b *broker.Broker) {
		s := openStream(t, &brokertest.Rig{Broker: b})
		for range 1000 {
			s.Begin()
			s.Add(parse(t, `{"group":"hall","data":1}`))
			s.End()
		}
	}
	const fit = overload.BudgetMin/(1+256+64*128) + 1
	f("requests", 400, fit, requests)
	f("stream", 400, fit, stream)
	f("small group", 3, 1000, requests)
}
