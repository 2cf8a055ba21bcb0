package routing

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// BenchmarkJoin reports the records that each existing node sends when one node joins.
func BenchmarkJoin(b *testing.B) {
	for _, size := range []int{10, 100, 300, 1000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			w := newWorld(b, 1, size)
			w.run(10 * time.Second)
			before := w.records
			w.add()
			w.announce(20 * time.Millisecond)
			w.run(10 * time.Second)
			w.checkAtRest()
			b.ReportMetric(float64(w.records-before)/float64(size), "records/node")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// bareHost confirms deliveries without the bookkeeping of a simNode.
type bareHost struct {
	*simNode
	finished *int
}

// bareLink reuses its buffer like a real link, and leaves out the time for the work outside the lock.
type bareLink struct {
	*simLink
	unlocked *time.Duration
	frame    []byte
}

func (l *bareLink) Send(b []byte, _ bool) error {
	l.frame = append(l.frame[:0], b...)
	began := time.Now()
	record := Decode(slices.Clone(l.frame))
	l.to.later(func() { _ = l.to.Receive(l.from.name, record) })
	*l.unlocked += time.Since(began)
	return nil
}

func (h bareHost) Deliver(t Ticket, messages []Message) {
	results := slices.Repeat([]message.Outcome{message.Routed}, len(messages))
	h.w.after(0, func() { h.do(func() { h.Delivered(t, results, &Counts{}, nil) }) })
}

func (h bareHost) Finished(_ uint32, _ []Message, results []message.Outcome, _ *Counts) {
	*h.finished += len(results)
}

// BenchmarkMessage reports the time that a message needs in all three roles. A node spends this time under its
// routing lock, for each message that it accepts.
func BenchmarkMessage(b *testing.B) {
	for _, size := range []int{1, 250} {
		b.Run(fmt.Sprint("batch=", size), func(b *testing.B) {
			w, names := newWorld(b, 1, 3), make([]partition.Name, 10_000)
			for i := range names {
				names[i] = user(i)
				w.nodes[i%3].connect(names[i])
				w.run(time.Millisecond)
			}
			w.run(10 * time.Second)
			sent, finished, unlocked := 0, 0, time.Duration(0)
			for _, n := range w.nodes {
				n.host = bareHost{n, &finished}
				for to, l := range n.links {
					n.byName[to.name].Link = &bareLink{simLink: l, unlocked: &unlocked}
				}
			}
			batch, body := make([]Message, size), bytes.Repeat([]byte{'x'}, 230)
			b.ReportAllocs()
			for b.Loop() {
				for i := range batch {
					batch[i] = Message{To: names[(sent+i)%len(names)], Body: body}
				}
				n := w.anyNode()
				n.do(func() { sent += n.Publish(Publisher{}, batch) })
				w.run(10 * time.Microsecond)
			}
			if w.run(time.Second); finished != b.N*size {
				b.Fatalf("%d of %d messages have an outcome", finished, b.N*size)
			}
			b.ReportMetric(float64(b.Elapsed()-unlocked)/float64(sent), "ns/message")
		})
	}
}
