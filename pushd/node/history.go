package node

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// historyFlushWait is how long a query waits for the latest entries of a busy loop.
const historyFlushWait = 200 * time.Millisecond

// newHistory makes the history of messages, which follows its knob.
func (n *Node) newHistory(clock *reactor.Clock) (*history.Log, error) {
	l, err := history.New(history.Config{Clock: clock.Now, Flush: n.flushHistory})
	if err != nil {
		return nil, err
	}
	size := n.knobs.history
	n.knobs.registry.OnChange(size.Name(), func(knob.State) { l.Resize(size.Get()) })
	l.Resize(size.Get())
	return l, nil
}

func (n *Node) flushHistory(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, historyFlushWait)
	defer cancel()
	var loops sync.WaitGroup
	for _, w := range n.workers.All {
		loops.Go(func() { _ = w.Do(ctx, w.Table.FlushHistory) }) // a late loop flushes at its next tick
	}
	loops.Wait()
}

// recordStored records the store's response to a write.
func (n *Node) recordStored(data []byte, o store.WriteResult) {
	e := history.Entry{Kind: history.Stored, Seq: o.Seq}
	if counter := receipt.CounterOf(o.Outcome()); counter != receipt.Stored {
		e.Kind, e.Reason = history.Dropped, uint8(counter)
	}
	if e.ReadTail(data) {
		n.shared.History.Add(&e)
	}
}

// recordParked records a stored message that a user is not sent again.
func (n *Node) recordParked(user string, m *store.Message) {
	n.countStoreLoss(user, "inbox.tries_max")
	if e := (history.Entry{Kind: history.Parked, Seq: m.Seq}); e.ReadTail(m.Data) {
		e.SetUser([]byte(strings.TrimPrefix(user, store.GroupsOf(""))), nil)
		n.shared.History.Add(&e)
	}
}
