package broker

import (
	"errors"
	"fmt"
	"iter"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// Errors of Publish and OpenStream.
var (
	ErrDraining  = errors.New("the node is draining; publish to another node")
	ErrMoved     = errors.New("the node is being upgraded") // nothing was published; the successor process can do it
	ErrBusy      = errors.New("too many responses are pending")
	ErrNoMemory  = errors.New("the node's message memory is exhausted; retry later")
	ErrNotStored = errors.New("the message may not have been stored: send it again with the same id")
	ErrStreams   = errors.New("too many publish streams; close one or raise the knob publish.streams_max")
)

// ErrNoStore is the error of Check for a stored message in a fleet without a store.
var ErrNoStore error = &message.Error{Code: "no_inbox",
	Message: "the message was not sent, because the class stored needs a message store: start a node with --inbox 1, or use another class"}

// Caller identifies a publisher in the history and the traffic rankings.
type Caller struct {
	Token string         // the name of its API token
	Meter *traffic.Meter // nil if its messages are not counted
}

// Check returns a *message.Error if a message has no valid target, exceeds a limit, or cannot be stored. all makes it
// a broadcast.
func (p *Broker) Check(m *message.Message, all bool) error {
	if err := m.CheckTarget(all); err != nil {
		return err
	}
	if limit := p.Knobs.MessageBytes.Get(); int64(len(m.Data)) > limit {
		return &message.Error{Code: push.DropOversize.String(), Message: fmt.Sprintf("data has %d bytes, the limit is %d; send less or raise the knob message.bytes_max", len(m.Data), limit)}
	}
	if limit := p.Knobs.UsersMax.Get(); int64(len(m.Users)) > limit {
		return message.BadField("the message has %d users, the limit is %d; send to fewer at a time or raise the knob send.users_max", len(m.Users), limit)
	}
	if len(m.Groups) > GroupsMax {
		return message.BadField("the message has %d groups, the limit is %d; send to fewer at a time", len(m.Groups), GroupsMax)
	}
	if m.TTL > message.QueueTTLMax {
		if err := p.checkLongTTL(m); err != nil {
			return err
		}
	}
	if stores(m) && !p.HasStore() {
		p.count(&Counts{Totals: pushdapi.Totals{Unstored: uint64(m.Weight())}})
		return ErrNoStore
	}
	if m.AckTimeout > 0 {
		return p.checkAckTimeout(m)
	}
	return nil
}

// GroupsMax limits the groups of one message.
const GroupsMax = 1000

// Admit charges a message to the rate limits of its receivers' applications. If one of them is over its limit,
// nothing is charged and the error is a *RateError.
func (p *Broker) Admit(m *message.Message) error {
	if !p.Apps.Any() {
		return nil
	}
	now := p.Clock()
	for a := range p.appsOf(m) {
		if !a.Publish.Open(now) {
			return &RateError{App: a.Name, Knob: a.Publish.Max.Name()}
		}
	}
	for a := range p.appsOf(m) {
		a.Publish.Take()
	}
	return nil
}

// FirstApp returns the name of the application of a message's first receiver, or "".
func (p *Broker) FirstApp(m *message.Message) string {
	for a := range p.appsOf(m) {
		return a.Name
	}
	return ""
}

// countAccepted counts a message for its applications, once it can no longer be refused.
func (p *Broker) countAccepted(m *message.Message) {
	if p.Apps.Any() {
		for a := range p.appsOf(m) {
			a.Published.Add(1)
		}
	}
}

// appsOf yields the application of each receiver that has one.
func (p *Broker) appsOf(m *message.Message) iter.Seq[*apps.App] {
	return func(yield func(*apps.App) bool) {
		to := m.Users
		if len(m.Groups) > 0 {
			to = m.Groups
		} else if len(to) == 0 {
			to = []message.Text{m.User, m.Group}
		}
		for i := range to {
			if a := p.Apps.Of(to[i].View()); a != nil && !yield(a) {
				return
			}
		}
	}
}

// RateError is the error of Admit.
type RateError struct{ App, Knob string }

func (e *RateError) Error() string {
	return "application " + e.App + " is publishing too fast: retry later, or raise the knob " + e.Knob
}

// Drain refuses all further messages, and interrupts the open streams.
func (p *Broker) Drain() {
	p.draining.Store(true)
	p.interruptStreams()
}

// SetCutOff refuses new publishes as during a drain, until the node reaches its fleet again.
func (p *Broker) SetCutOff(cutOff bool) { p.cutOff.Store(cutOff) }

// Draining reports whether Drain was called.
func (p *Broker) Draining() bool { return p.draining.Load() }
