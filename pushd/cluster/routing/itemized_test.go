package routing

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// sendItemized publishes one batch with a message for each name, and returns the messages that the node has taken.
func (n *simNode) sendItemized(shared *partition.Set, names ...partition.Name) []*sentMessage {
	w, first := n.w, len(n.w.sent)
	var batch []Message
	for _, name := range names {
		number := uint32(len(w.sent))
		batch = append(batch, Message{To: name, Receipt: number, Body: binary.LittleEndian.AppendUint32(nil, number)})
		w.sent = append(w.sent, &sentMessage{from: n, to: name, at: w.now})
	}
	n.do(func() {
		w.sent = w.sent[:first+n.Publish(Publisher{Receipt: 1 << 30, Itemized: true, Shared: shared}, batch)]
	})
	return w.sent[first:]
}

func TestItemizedBatchCountsTheConnectionsOfEachMessage(t *testing.T) {
	f := func(name string, prepare func(w *world)) {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, 3)
			var names []partition.Name
			for i := range 60 {
				names = append(names, user(i))
				for _, n := range w.nodes[:i%4] {
					n.connect(user(i))
				}
			}
			w.run(10 * time.Second)
			prepare(w)
			sent := w.nodes[0].sendItemized(nil, names...)
			w.run(20 * time.Second)
			for i, m := range sent {
				if m.answerAt == 0 || m.delivered != uint64(i%4) {
					t.Errorf("message %d is for %d connections: %+v", i, i%4, m)
				}
			}
		})
	}
	f("healthy", func(*world) {})
	f("an owner bounces", func(w *world) { w.cut(w.nodes[1], w.nodes[2], true) })
}

func TestItemizedBatchKeepsItsOrderWhenUsersBeginToShareAConnection(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.run(10 * time.Second)
	entry, names := w.nodes[0], []partition.Name{user(1), user(2), user(3)}
	checked := entry.Shared()
	if taken := len(entry.sendItemized(checked, names...)); taken != 3 {
		t.Fatalf("%d of 3 messages are taken", taken)
	}
	w.nodes[1].do(func() { w.nodes[1].Share([]partition.ID{names[0].Partition(), names[1].Partition()}) })
	w.run(time.Second)
	if first, second := entry.sendItemized(checked, names...), entry.sendItemized(checked, names[1:]...); len(first) != 1 || len(second) != 0 {
		t.Errorf("%d and %d messages are taken, want only the first", len(first), len(second))
	}
}
