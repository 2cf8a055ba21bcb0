//go:build integration

package inbox_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/reminder"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// These benchmarks repeat the same work on stores of different sizes. Run them with -benchtime 1x.

// measure reports the CPU time of work, including that of the NATS server, and the peak growth of the heap.
func measure(b *testing.B, work func()) {
	before := settledHeap()
	peak := before
	done := make(chan struct{})
	var sampler sync.WaitGroup
	sampler.Go(func() {
		sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		for {
			metrics.Read(sample)
			peak = max(peak, sample[0].Value.Uint64())
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	})
	b.ResetTimer()
	from := cpu()
	work()
	b.ReportMetric((cpu() - from).Seconds(), "cpu-s")
	b.StopTimer()
	close(done)
	sampler.Wait()
	b.ReportMetric(float64(peak-before)/1e6, "heap-MB")
}

// settledHeap returns the live heap without the blocks that the NATS server has released.
func settledHeap() uint64 {
	for range 3 {
		runtime.GC()
	}
	return heap()
}

// BenchmarkScale has 4,000 clients read 5 messages each, and surveys one page. The store has 5 messages per user,
// in 5 rounds over all users, so each client's messages are spread over the whole store.
// With the cache of reads removed, it takes over ten times the CPU time.
func BenchmarkScale(b *testing.B) {
	for _, stored := range []int{50_000, 500_000, 5_000_000} {
		b.Run(fmt.Sprint(stored), func(b *testing.B) {
			dir := b.TempDir()
			x := openBench(b, dir)
			x.fillDirectly(b, stored, stored/5)
			b.Run("storm", func(b *testing.B) { measure(b, func() { x.storm(b, stormClients, 1) }) })
			b.Run("scattered", func(b *testing.B) { measure(b, func() { x.storm(b, stormClients, stored/5/stormClients) }) })
			b.Run("survey", func(b *testing.B) {
				measure(b, func() {
					if _, err := x.Maintenance.Survey(b.Context(), maintenance.SurveyPosition{}, pushdapi.InboxRowsMax/2); err != nil {
						b.Error(err)
					}
				})
			})
			x.stop()
			x = openBench(b, dir)
			b.Run("restarted", func(b *testing.B) { measure(b, func() { x.storm(b, stormClients, 1) }) })
		})
	}
}

// BenchmarkLimitedStorm has 400 clients read from the largest store of BenchmarkScale, under a memory limit that lets
// the heap grow by 512 MiB. It needs a store of its own, because the blocks of an earlier storm can stay loaded.
// With the guard on the heap removed, it takes twice the heap.
func BenchmarkLimitedStorm(b *testing.B) {
	const stored, clients = 5_000_000, 400
	x := openBench(b, b.TempDir())
	x.fillDirectly(b, stored, stored/5)
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(int64(settledHeap()) + 512<<20))
	measure(b, func() { x.storm(b, clients, stored/5/clients) })
}

// fillDirectly is like fill, but much faster, because no node reads the messages meanwhile.
func (x *bench) fillDirectly(b *testing.B, n, users int) {
	x.Close()
	conn, data := x.Client.Conn, make([]byte, payload)
	var err error
	for i := 0; i < n && err == nil; i++ {
		subject := streams.UserPrefix + "user-" + strconv.Itoa(i%users)
		if (n-1-i)%5000 == 0 {
			_, err = conn.Request(subject, data, time.Minute)
		} else {
			err = conn.Publish(subject, data)
		}
	}
	if err == nil {
		x.Inbox, err = inbox.NewStoreNode(inboxtest.Defaults(b, conn))
	}
	if err == nil {
		err = x.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	until(x.Ready)
}

const stormClients = 4000

// storm reads the messages of every step-th user, in random order. Like a client, it repeats a read that fails.
func (x *bench) storm(b *testing.B, clients, step int) {
	x.Backlog.DropCache()
	var all sync.WaitGroup
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(clients) {
		all.Add(1)
		a := store.Ask{To: fmt.Sprint("user-", i*step), Floor: true, First: true}
		a.Got = func(got *store.Batch) {
			if got.Err != nil && x.Read(a) {
				return
			}
			if len(got.Messages) != 5 {
				b.Errorf("%s got %d messages: %v", a.To, len(got.Messages), got.Err)
			}
			all.Done()
		}
		until(func() bool { return x.Read(a) })
	}
	all.Wait()
	x.Acks.FlushAcks(b.Context()) // the delivery attempts
}

// BenchmarkAckTimeout stores messages with an ack_timeout, and ends when all their reminders are reported and deleted.
func BenchmarkAckTimeout(b *testing.B) {
	for _, n := range []int{5000, 50_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			x := newBench(b)
			var events atomic.Int64
			notify := func(*store.Message) (func() bool, error) {
				events.Add(1)
				return func() bool { return true }, nil
			}
			go reminder.Run(b.Context(), x.Reminders, func() bool { return true }, notify, x.Client.Log)
			measure(b, func() {
				for i := range n {
					w := store.Write{To: fmt.Append(nil, "user-", i), Data: make([]byte, payload), RemindAt: time.Now().UnixMilli()}
					until(func() bool { return x.Write(&w) })
				}
				for left := true; left || events.Load() < int64(n); <-time.After(100 * time.Millisecond) {
					info, err := x.Client.LeaderInfo(b.Context(), streams.Jobs)
					left = err != nil || info.State.Msgs > 1 // the lease stays
				}
			})
		})
	}
}

// BenchmarkAck stores the second acknowledgement of each of b.N users.
func BenchmarkAck(b *testing.B) {
	run := func(b *testing.B, x *inbox.Inbox) {
		var from time.Duration
		for round := range uint64(2) {
			b.ResetTimer()
			from = cpu()
			var all sync.WaitGroup
			for i := range b.N {
				all.Add(1)
				x.Acks.ConfirmAck(fmt.Sprint("user-", i), x.Last()+round, func(err error) {
					if err != nil {
						b.Error(err)
					}
					all.Done()
				})
				if i%4000 == 0 {
					all.Wait()
				}
			}
			all.Wait()
		}
		perMessage(b, from)
	}
	b.Run("one replica", func(b *testing.B) { run(b, newBench(b).Inbox) })
	b.Run("three replicas", func(b *testing.B) {
		s, _, _ := inboxtest.NewReplicas(b, 8<<30, 8<<30, 8<<30)
		run(b, inboxtest.OpenWith(b, s, func(c *inboxtest.Config) { c.Streams.Replicas = 3 }).Inbox)
	})
}
