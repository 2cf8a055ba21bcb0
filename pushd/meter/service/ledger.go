// Package service keeps the measure that all instruments read: the messages that clients were owed, those that they
// received, their age, and the users who are unserved or silent now. It does no I/O and reads no clock.
package service

import (
	"math"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Loss is the reason why an owed message will not arrive: a push.DropReason, or one of the constants below.
type Loss uint8

// The losses that are not drops.
const (
	LossGap          = Loss(push.DropReasonCount) + iota // the client was sent a gap in its place
	LossUnsubscribed                                     // the client was refused the message's group
	lossCount
)

func (l Loss) String() string {
	switch l {
	case LossGap:
		return pushdapi.LostInGap
	case LossUnsubscribed:
		return pushdapi.LostUnsubscribed
	}
	return push.DropReason(l).String()
}

// Ledger counts the messages of one loop for each application ID, where 0 stands for none. The zero value is ready.
// It is not safe for concurrent use.
type Ledger struct {
	accounts [math.MaxUint8 + 1]Account
}

// Account counts the messages of one application.
type Account struct {
	owed, delivered, timely uint64
	waived                  uint64  // messages that the next calls of Owe must not count
	ageSeconds              float64 // of all delivered messages
	lost                    [lossCount]uint64
	receipted               uint64
	handledSeconds          float64 // of the receipted messages
	afterWriteSeconds       float64 // likewise
}

// Of returns the account of an application.
func (l *Ledger) Of(app uint8) *Account { return &l.accounts[app] }

// Owe counts messages that have become due to a client.
func (a *Account) Owe(n uint64) {
	waived := min(n, a.waived)
	a.waived -= waived
	a.owed += n - waived
}

// Waive cancels one message of a later Owe, because the message was counted earlier or has replaced another.
func (a *Account) Waive() { a.waived++ }

// WaiveAll is Waive for several messages.
func (a *Account) WaiveAll(n uint64) { a.waived += n }

// Deliver counts written messages.
func (a *Account) Deliver(d Deliveries) {
	a.delivered += uint64(d.Count)
	a.timely += uint64(d.Timely)
	a.ageSeconds += d.AgeSum.Seconds()
}

// Handle counts the messages of a receipt, with their mean seconds before and after the node's write.
func (a *Account) Handle(n uint32, age, afterWrite float64) {
	a.receipted += uint64(n)
	a.handledSeconds += float64(n) * (age + afterWrite)
	a.afterWriteSeconds += float64(n) * afterWrite
}

// Lose counts owed messages that will not arrive.
func (a *Account) Lose(why Loss, n uint64) { a.lost[why] += n }

// Deliveries sums up the messages that were written to one connection in one turn.
type Deliveries struct {
	Count, Timely uint32
	AgeSum        time.Duration
}

// Add counts a message of that age.
func (d *Deliveries) Add(age time.Duration) {
	d.Count++
	d.AgeSum += age
	if age <= pushdapi.Timely {
		d.Timely++
	}
}

// Totals returns the totals of each application that has any.
func (l *Ledger) Totals() map[uint8]pushdapi.ServiceTotals {
	all := map[uint8]pushdapi.ServiceTotals{}
	for app := range l.accounts {
		a := &l.accounts[app]
		if a.owed == 0 && a.delivered == 0 && a.receipted == 0 {
			continue
		}
		t := pushdapi.ServiceTotals{Owed: a.owed, Delivered: a.delivered, Timely: a.timely, AgeSeconds: a.ageSeconds, LostBy: map[string]uint64{},
			Receipted: a.receipted, HandledSeconds: a.handledSeconds, AfterWriteSeconds: a.afterWriteSeconds}
		for why, n := range a.lost {
			if n > 0 {
				t.LostBy[Loss(why).String()] = n
			}
		}
		all[uint8(app)] = t
	}
	return all
}
