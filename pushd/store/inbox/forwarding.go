package inbox

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
)

// The subjects on which a node takes requests, before its name. No stream captures them.
const (
	subjectForward = "push.w."
	subjectSpread  = "push.x."
)

func nodeSubject(prefix, node string) string { return string(appendName([]byte(prefix), []byte(node))) }

// forwarding connects a forward.Forwarder to the tails of a store node and to NATS.
// A nil forwarding forwards nothing.
type forwarding struct {
	b *Inbox
	*forward.Forwarder
}

func newForwarding(b *Inbox) *forwarding {
	f := &forwarding{b: b}
	f.Forwarder = forward.NewForwarder(f)
	return f
}

func (f *forwarding) start(ctx context.Context) error {
	sub, err := f.b.Conn.Subscribe(nodeSubject(subjectForward, f.b.Node), func(m *nats.Msg) { f.Request(m.Reply, m.Data) })
	if err != nil {
		return err
	}
	f.b.tasks.Go(func() {
		everySecond(ctx, f.Tick)
		_ = sub.Unsubscribe()
		f.Reset()
	})
	return nil
}

func everySecond(ctx context.Context, do func()) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			do()
		}
	}
}

func (f *forwarding) message(m *store.Message) {
	if f != nil {
		f.Message(m.Seq, &forward.Message{Group: m.Group, To: m.To, Until: m.Until, Stamp: m.Stamp, Data: m.Data})
	}
}

func (f *forwarding) record(seq uint64, r *forward.Record) {
	if f != nil {
		f.Record(seq, r)
	}
}

func (f *forwarding) reset() {
	if f != nil {
		f.Reset()
	}
}

// Position implements forward.Source.
func (f *forwarding) Position() (forward.Position, bool) {
	b := f.b
	ready := b.ready.Load() && b.follows.loaded.Load() && !b.follows.stale.Load()
	return forward.Position{Messages: b.last.Load(), StoredAt: b.storedAt.Load(), Follows: b.follows.last.Load()}, ready
}

// Follows implements forward.Source.
func (f *forwarding) Follows(user string) []string { return f.b.Follows(user) }

// Activity implements forward.Source.
func (f *forwarding) Activity(group forward.Key) forward.Activity { return f.b.heard.of(group) }

// Send implements forward.Source.
func (f *forwarding) Send(address string, frame []byte) error {
	return f.b.Conn.Publish(address, frame)
}
