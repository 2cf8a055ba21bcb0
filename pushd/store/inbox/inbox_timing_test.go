package inbox

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// bench is an inbox in the process of its store, as on a node that is alone.
type bench struct {
	*Inbox
	e    *engine.Engine
	done atomic.Int64 // outcomes
	bad  atomic.Int64
	came atomic.Int64 // arrivals
}

func newBench(b *testing.B) *bench {
	e, err := engine.Open(engine.Config{Node: "bench", Log: slog.New(slog.DiscardHandler), Store: &engine.Store{Dir: b.TempDir(), Sync: time.Second}})
	if err != nil {
		b.Fatal(err)
	}
	conn, err := e.Store()
	if err != nil {
		b.Fatal(err)
	}
	x := &bench{e: e}
	x.Inbox, err = New(Config{Conn: conn, Replicas: 1, Knobs: NewKnobs(knob.NewRegistry()), Log: slog.New(slog.DiscardHandler),
		Events: store.Events{Settled: func(_ uint32, o store.WriteResult) {
			if o.Err != nil {
				x.bad.Add(1)
			}
			x.done.Add(1)
		},
			Arrived: func(*store.Message) { x.came.Add(1) }}})
	if err == nil {
		err = x.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { x.Close(); _ = e.Close(context.Background()) })
	until(x.ready.Load)
	return x
}

func until(ok func() bool) {
	for !ok() {
		<-time.After(100 * time.Microsecond)
	}
}

// payload is the size of a message, in bytes.
const payload = 256

// fill stores n messages for users in turn, and waits until they are.
func (x *bench) fill(n, users int) {
	from := x.done.Load()
	for i := range n {
		w := store.Write{To: fmt.Append(nil, "user-", i%users), Data: make([]byte, payload)}
		until(func() bool { return x.Write(&w) })
	}
	until(func() bool { return x.done.Load() == from+int64(n) })
}

func cpu() time.Duration {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func perMessage(b *testing.B, from time.Duration) {
	b.ReportMetric(float64((cpu()-from).Microseconds())/float64(b.N), "cpu-µs/op")
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
}

// BenchmarkStore stores messages by the inbox, whose node reads each as it comes, and by
// JetStream alone.
func BenchmarkStore(b *testing.B) {
	b.Run("inbox", func(b *testing.B) {
		x := newBench(b)
		b.ResetTimer()
		from := cpu()
		x.fill(b.N, 10_000)
		until(func() bool { return x.came.Load() == int64(b.N) })
		perMessage(b, from)
		if n := x.bad.Load(); n > 0 {
			b.Errorf("%d messages were refused", n)
		}
	})
	b.Run("jetstream", func(b *testing.B) {
		x := newBench(b)
		js, err := jetstream.New(x.Conn, jetstream.WithPublishAsyncMaxPending(4096))
		if err != nil {
			b.Fatal(err)
		}
		b.ResetTimer()
		from := cpu()
		for i := range b.N {
			if _, err := js.PublishAsync(fmt.Sprint(subjectUser, "user-", i%10_000), make([]byte, payload), jetstream.WithStallWait(time.Minute)); err != nil {
				b.Fatal(err)
			}
		}
		<-js.PublishAsyncComplete()
		perMessage(b, from)
	})
}

// BenchmarkComeBack reads what waits for 10,000 users with 5 messages each, who come at
// once.
func BenchmarkComeBack(b *testing.B) {
	x := newBench(b)
	const users, each = 10_000, 5
	x.fill(users*each, users)
	b.ResetTimer()
	from := cpu()
	for range b.N {
		var all sync.WaitGroup
		var got atomic.Int64
		for i := range users {
			all.Add(1)
			a := store.Ask{To: fmt.Sprint("user-", i), Floor: true, Got: func(b *store.Batch) { got.Add(int64(len(b.Messages))); all.Done() }}
			until(func() bool { return x.Read(a) })
		}
		all.Wait()
		if got.Load() != users*each {
			b.Fatalf("%d messages came, want %d", got.Load(), users*each)
		}
	}
	b.ReportMetric(float64((cpu()-from).Microseconds())/float64(b.N)/users, "cpu-µs/user")
}

func heap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// BenchmarkMemory tells what an inbox with a message takes.
func BenchmarkMemory(b *testing.B) {
	x := newBench(b)
	const users = 100_000
	before := heap()
	x.fill(users, users)
	<-time.After(12 * time.Second) // blocks leave the cache of the store after ten
	b.ReportMetric(float64(heap()-before)/users, "heap-B/inbox")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkFollows tells what a million subscriptions take on each node, and what a login
// asks of them.
func BenchmarkFollows(b *testing.B) {
	for _, each := range []int{1, 10} {
		b.Run(fmt.Sprint(each, " each"), func(b *testing.B) {
			var f follows
			f.init(nil)
			before := heap()
			const all = 1_000_000
			for user := range uint64(all / each) {
				groups := make([]string, each)
				for i := range groups {
					groups[i] = fmt.Sprint("group-", (int(user)+i*i)%10_000)
				}
				f.set(user*0x9e3779b97f4a7c15, groups)
			}
			took := heap() - before
			b.ResetTimer()
			for i := range b.N {
				if len(f.of(uint64(i%(all/each))*0x9e3779b97f4a7c15)) != each {
					b.Fatal("a subscription is missing")
				}
			}
			b.ReportMetric(float64(took)/all, "heap-B/subscription")
		})
	}
}

// BenchmarkFollow has users follow a group, each by a call that waits until it is stored
// and known; and tells what the store keeps for one.
func BenchmarkFollow(b *testing.B) {
	x := newBench(b)
	before := heap()
	b.ResetTimer()
	for i := range b.N {
		if _, err := x.Follow(b.Context(), fmt.Sprint("user-", i), "news", true); err != nil {
			b.Fatal(err)
		}
	}
	b.StopTimer()
	b.ReportMetric(float64(heap()-before)/float64(b.N), "heap-B/user")
}
