//go:build integration

package inbox_test

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// bench is an inbox in the process of its store, as on a node that is alone.
type bench struct {
	*inbox.Inbox
	e    *engine.Engine
	done atomic.Int64 // outcomes
	bad  atomic.Int64
	came atomic.Int64 // arrivals
}

func newBench(b *testing.B) *bench { return openBench(b, b.TempDir()) }

func openBench(b *testing.B, dir string) *bench {
	e, err := engine.Open(engine.Config{Node: "bench", Log: slog.New(slog.DiscardHandler), Store: &engine.Store{Format: natsformat.Format{}, Dir: dir, Sync: time.Second}})
	if err != nil {
		b.Fatal(err)
	}
	conn, err := e.Store()
	if err != nil {
		b.Fatal(err)
	}
	x := &bench{e: e}
	c := inboxtest.Defaults(b, conn, "inbox.timeout", "30s")
	c.Events.Settled = func(_ uint32, o store.WriteResult) {
		if o.Err != nil {
			x.bad.Add(1)
		}
		x.done.Add(1)
	}
	c.Events.Arrived = func(*store.Message) { x.came.Add(1) }
	x.Inbox, err = inbox.NewStoreNode(c)
	if err == nil {
		err = x.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(x.stop)
	until(x.Ready)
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
		js, err := jetstream.New(x.Client.Conn, jetstream.WithPublishAsyncMaxPending(4096))
		if err != nil {
			b.Fatal(err)
		}
		b.ResetTimer()
		from := cpu()
		for i := range b.N {
			if _, err := js.PublishAsync(fmt.Sprint(streams.UserPrefix, "user-", i%10_000), make([]byte, payload), jetstream.WithStallWait(time.Minute)); err != nil {
				b.Fatal(err)
			}
		}
		<-js.PublishAsyncComplete()
		perMessage(b, from)
	})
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

// BenchmarkFollow has users follow a group, each by a call that waits until it is stored
// and known; and tells what the store keeps for one.
func BenchmarkFollow(b *testing.B) {
	x := newBench(b)
	before := heap()
	b.ResetTimer()
	for i := range b.N {
		if _, err := x.Follow(b.Context(), fmt.Sprint("user-", i), []string{"news"}, true); err != nil {
			b.Fatal(err)
		}
	}
	b.StopTimer()
	b.ReportMetric(float64(heap()-before)/float64(b.N), "heap-B/user")
}

func (x *bench) stop() {
	x.Close()
	_ = x.e.Close(context.Background())
}
