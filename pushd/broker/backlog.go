package broker

import (
	"cmp"
	"context"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
)

const (
	backlogWait = time.Second // a longer wait is a sign of overload
	backlogMin  = 256         // calls that may always wait
)

// backlogs are those of one application, so that a busy application does not cause refusals for a quiet one.
// The wait for other nodes and for clients has no queue, because one failed receiver would refuse all publishers.
type backlogs struct {
	window *overload.Window
	slot   overload.Queue // the calls that wait for the window or for a slot of publish.concurrency
	store  overload.Queue // the calls whose messages are not stored yet
}

func newBacklogs(cpu *overload.CPU) backlogs {
	return backlogs{
		window: overload.NewWindow(cpu, receipt.OpenMax*3/4), // leaves receipts for other applications
		slot:   overload.Queue{Patience: backlogWait, Crowd: backlogMin},
		store:  overload.Queue{Patience: backlogWait, Crowd: backlogMin},
	}
}

// backlogsOf returns the backlogs for the first target of a call.
func (p *Broker) backlogsOf(messages []*message.Message) *backlogs {
	if !p.Apps.Any() || len(messages) == 0 {
		return &p.backlogs[0]
	}
	m := messages[0]
	name := cmp.Or(m.User.View(), m.Group.View())
	if len(m.Users) > 0 {
		name = m.Users[0].View()
	} else if len(m.Groups) > 0 {
		name = m.Groups[0].View()
	}
	if a := p.Apps.Of(name); a != nil {
		return &p.backlogs[a.ID]
	}
	return &p.backlogs[0]
}

// openUnlessBusy is open for a call that may be refused under overload. awaitsStore says that Finish will wait
// for the store.
func (c *Call) openUnlessBusy(ctx context.Context, q *backlogs, stores, awaitsStore bool, now int64) error {
	err := ErrBusy
	if !q.slot.Refuses(now) && !(stores && q.store.Refuses(now)) {
		if awaitsStore { // before the slot, or the calls that wait for it would exceed the store's limit together
			c.storing = q.store.Join(now)
		}
		if err = c.awaitTurn(ctx, q, now); err == nil {
			return nil
		}
		c.storing.Cancel()
		c.window.Leave()
	}
	if err == ErrBusy {
		time.Sleep(c.p.pacer.Delay(c.p.Clock()))
	}
	return err
}

// awaitTurn passes the window and opens the call. It returns ErrBusy if that took too long.
func (c *Call) awaitTurn(ctx context.Context, q *backlogs, now int64) error {
	entry := q.slot.Join(now)
	if !c.corked { // the caller of Start would wait for its own calls; MayOverlap limits them
		if err := q.window.Enter(ctx); err != nil {
			entry.Cancel()
			return err
		}
		c.window = q.window
	}
	if err := c.open(ctx); err != nil {
		entry.Cancel()
		return err
	}
	if !entry.Begin(c.p.Clock) {
		c.receipt.Close()
		c.p.release()
		return ErrBusy
	}
	return nil
}
