package pusher

import (
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// eventsMax limits the channels of an event, and the events of a batch.
const eventsMax = 100

// cacheFor is how long a cache channel keeps its last event.
const cacheFor = 30 * time.Minute

// event is the body of POST /events, and an item of a batch.
type event struct {
	Name     string           `json:"name"`
	Data     *string          `json:"data"`
	Channel  pusher.Channel   `json:"channel"`
	Channels []pusher.Channel `json:"channels"`
	SocketID string           `json:"socket_id"`
	Info     string           `json:"info"`
}

var socketIDForm = regexp.MustCompile(`^\d+\.\d+$`)

// check validates an event, and leaves all its channels in Channels.
func (e *event) check() error {
	if e.Channel != "" {
		e.Channels = append(e.Channels, e.Channel)
	}
	slices.Sort(e.Channels)
	e.Channels = slices.Compact(e.Channels)
	switch {
	case !pusher.ValidName(e.Name) || pusher.Reserved(e.Name):
		return badRequest("name must have 1 to %d bytes without control characters, and not start with pusher: or pusher_internal:", pusher.NameMax)
	case e.Data == nil:
		return badRequest("data is missing: specify a string")
	case len(e.Channels) == 0 || len(e.Channels) > eventsMax:
		return badRequest("specify either channel, or channels with 1 to %d names", eventsMax)
	case len(e.Channels) > 1 && slices.ContainsFunc(e.Channels, pusher.Channel.Encrypted):
		return badRequest("an event for an encrypted channel can have only one channel, because each has its own key")
	case e.SocketID != "" && !socketIDForm.MatchString(e.SocketID):
		return badRequest("socket_id must be two numbers separated by a dot, such as 123.456")
	}
	for _, channel := range e.Channels {
		if _, toUser := channel.User(); !toUser && !channel.Valid() {
			return badRequest("channel %.220q: %s", channel, pusher.ChannelRule)
		}
	}
	_, err := parseAttributes(e.Info)
	return err
}

// messages returns one message for each channel of a checked event.
func (e *event) messages(app *pusher.App) (all []*message.Message) {
	data := pusher.DataValue(*e.Data)
	for _, channel := range e.Channels {
		m := &message.Message{Event: message.NewText(e.Name), Data: data}
		if id, ok := channel.User(); ok {
			m.User = message.NewText(app.Qualify(id))
		} else {
			m.Group = message.NewText(app.Qualify(string(channel)))
		}
		if channel.Cached() {
			m.Retain, m.TTL = true, cacheFor
		}
		// A socket ID of another server, as a client may have during a migration, leaves out nobody.
		if id, ok := pusher.ParseSocketID(e.SocketID); ok {
			m.Except = message.NewText(id.String())
		}
		all = append(all, m)
	}
	return all
}

func decode(body []byte, into any) error {
	if !utf8.Valid(body) {
		return badRequest("the body is not UTF-8")
	}
	if err := json.Unmarshal(body, into); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
			return badRequest("%s must not be a JSON %s; data is a string, so encode it first", wrong.Field, wrong.Value)
		}
		return badRequest("the body is not a JSON object")
	}
	return nil
}

func (a *API) trigger(c *call) (any, error) {
	var e event
	if err := decode(c.body, &e); err != nil {
		return nil, err
	}
	if err := a.publish(c, &e); err != nil || e.Info == "" {
		return struct{}{}, err
	}
	wanted, _ := parseAttributes(e.Info)
	found := a.survey(c, query{Channels: e.Channels, Users: wanted.users})
	channels := map[pusher.Channel]object{}
	for _, channel := range e.Channels {
		channels[channel] = found.counts(channel, wanted)
	}
	return found.response(object{"channels": channels}), nil
}

func (a *API) triggerBatch(c *call) (any, error) {
	var body struct{ Batch []*event }
	if err := decode(c.body, &body); err != nil {
		return nil, err
	}
	if len(body.Batch) > eventsMax || slices.ContainsFunc(body.Batch, func(e *event) bool { return e == nil || e.Channels != nil }) || body.Batch == nil {
		return nil, badRequest("batch must list up to %d events, each with one channel", eventsMax)
	}
	if err := a.publish(c, body.Batch...); err != nil {
		return nil, err
	}
	q := query{Users: true}
	for _, e := range body.Batch {
		if e.Info != "" {
			q.Channels = append(q.Channels, e.Channel)
		}
	}
	if q.Channels == nil {
		return struct{}{}, nil
	}
	found := a.survey(c, q)
	var batch []object
	for _, e := range body.Batch {
		wanted, _ := parseAttributes(e.Info)
		batch = append(batch, found.counts(e.Channel, wanted))
	}
	return found.response(object{"batch": batch}), nil
}

// publish sends all events, or none if one of them is refused.
func (a *API) publish(c *call, events ...*event) error {
	var all []*message.Message
	for _, e := range events {
		if err := e.check(); err != nil {
			return err
		}
		all = append(all, e.messages(c.app)...)
	}
	for _, m := range all {
		if err := a.Broker.Check(m, false); err != nil { // only the size can be wrong
			a.Broker.CountInvalid(true)
			return &failure{http.StatusRequestEntityTooLarge, push.DropOversize.String(), err.Error()}
		}
	}
	if len(all) == 0 {
		return nil
	}
	if err := a.admit(c.app, all); err != nil {
		return err
	}
	caller := broker.Caller{Token: callerName(c.app), Meter: traffic.From(c.ctx)}
	counts, err := a.Broker.Publish(c.ctx, broker.Options{Caller: caller, Wait: a.Broker.Knobs.Wait.Get(), MayRefuse: true}, all...)
	for _, why := range []push.DropReason{push.DropMemory, push.DropInboxFull, push.DropLinkFull} {
		if err == nil && counts.Dropped[why] > 0 { // the response has no field for a partial result
			err = &failure{http.StatusServiceUnavailable, why.String(), "the node is overloaded (" + why.String() + "), and some subscribers did not get the event"}
		}
	}
	// A failed node counts as unreachable for as long as it is listed, also when all other subscribers are served.
	if err == nil && counts.Dropped[push.DropUnreachable] > 0 && counts.Delivered == 0 {
		err = &failure{http.StatusServiceUnavailable, push.DropUnreachable.String(), "a node is unreachable, and no subscriber is known to have received the event"}
	}
	return err
}

// admit charges a call to the application's rate limit. If the first message has room, the others may run into
// debt, so that a call larger than the limit is not refused for ever.
func (a *API) admit(app *pusher.App, all []*message.Message) error {
	if err := a.Broker.Admit(all[0]); err != nil {
		return &failure{http.StatusTooManyRequests, "app_rate", err.Error()}
	}
	if owner := a.Broker.Apps.Of(app.Qualify("")); owner != nil {
		for range all[1:] {
			owner.Publish.Take()
		}
	}
	return nil
}
