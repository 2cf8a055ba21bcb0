package pusher

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
)

// client executes the commands of one connection.
type client struct {
	protocol.Client
	app     *App
	dialect *Dialect
}

func (c client) execute(cmd *command) error {
	var run func(arguments) error
	switch cmd.Event {
	case "pusher:ping":
		c.Send(frame("pusher:pong", "", "{}"))
		return nil
	case "pusher:pong":
		return nil
	case "pusher:subscribe":
		run = c.subscribe
	case "pusher:unsubscribe":
		run = c.unsubscribe
	case "pusher:signin":
		run = func(a arguments) error { return c.counted(c.signIn(a)) }
	default:
		return c.counted(c.trigger(cmd))
	}
	args, err := cmd.arguments()
	if err != nil {
		return c.counted(err)
	}
	return run(args)
}

func (c client) counted(err error) error {
	c.CountCommand(refusalOf(err), err)
	return err
}

const (
	subscribed        = "pusher_internal:subscription_succeeded"
	subscriptionError = "pusher:subscription_error"
	badSignature      = "the signature is not valid for this connection: check that the back end has the application's key and secret"
)

// subscribe reports a refusal twice: pusher:error is the protocol's way, but only pusher:subscription_error
// reaches the channel's handlers in pusher-js and Echo.
func (c client) subscribe(a arguments) error {
	err := c.join(a)
	c.CountSubscribe(c.app.Qualify(string(a.Channel)), refusalOf(err), err)
	if err != nil && len(a.Channel) <= len(userPrefix)+NameMax {
		kind, status := "SubscriptionError", http.StatusBadRequest
		if codeOf(err) == codeUnauthorized {
			kind, status = "AuthError", http.StatusUnauthorized
		}
		c.Send(frame(subscriptionError, a.Channel, object(map[string]any{"type": kind, "error": err.Error(), "status": status})))
	}
	return err
}

// refusalOf returns the code under which the result of a subscription is counted.
func refusalOf(err error) string {
	if err == nil {
		return ""
	}
	if refusal, ok := errors.AsType[*protocol.CommandError](err); ok {
		return refusal.Code
	}
	if codeOf(err) == codeUnauthorized {
		return "signature"
	}
	return "bad_field"
}

func (c client) join(a arguments) error {
	if id, ok := a.Channel.User(); ok { // no group: the connection has had the user's messages since the sign-in
		if user, _ := c.User(); user != c.app.Qualify(id) {
			return unauthorized("only the signed-in user may subscribe to their own channel")
		}
		c.Send(frame(subscribed, a.Channel, "{}"))
		return nil
	}
	if !a.Channel.Valid() {
		return errors.New(ChannelRule)
	}
	pass, err := c.authorize(a)
	if err != nil {
		return err
	}
	bind := protocol.Command{Type: protocol.CmdBind, Group: c.app.Qualify(string(a.Channel)), Pass: &pass, Public: !a.Channel.Signed(), Members: a.Channel.Presence(), Last: a.Channel.Cached()}
	if refusal := c.Execute(bind); refusal != nil {
		return refusal
	}
	if c.app.Counts(a.Channel) {
		c.dialect.Joined(bind.Group)
	}
	if !bind.Members { // else the member list is the confirmation
		c.Send(frame(subscribed, a.Channel, "{}"))
	}
	return nil
}

// authorize checks the signature of a subscription, and finds the member for a presence channel.
func (c client) authorize(a arguments) (pass protocol.Pass, err error) {
	if !a.Channel.Signed() {
		return pass, nil
	}
	signed := SocketID(c.ID()) + ":" + string(a.Channel)
	if a.ChannelData != "" {
		signed += ":" + a.ChannelData
	}
	if !c.app.authorizes(signed, a.Auth) {
		return pass, unauthorized(badSignature)
	}
	c.Authorized()
	switch {
	case !a.Channel.Presence():
	case a.ChannelData != "":
		m, err := parseMember(a.ChannelData, "user_id")
		return protocol.Pass{Member: c.app.Qualify(m.id), Info: string(m.info)}, err
	default:
		user, info := c.User()
		if pass.Member, pass.Info = user, string(info); user == "" {
			return pass, errors.New("a presence channel needs channel_data with a user_id, or a signed-in user")
		}
	}
	return pass, nil
}

func (c client) unsubscribe(a arguments) error {
	_ = c.Execute(protocol.Command{Type: protocol.CmdUnbind, Group: c.app.Qualify(string(a.Channel))}) // the protocol has no response
	return nil
}

func (c client) signIn(a arguments) error {
	if !c.app.authorizes(SocketID(c.ID())+"::user::"+a.UserData, a.Auth) {
		return unauthorized(badSignature)
	}
	m, err := parseMember(a.UserData, "id")
	if err != nil {
		return codedError{err, codeUnauthorized}
	}
	if user, _ := c.User(); user != "" && user != c.app.Qualify(m.id) {
		return unauthorized("another user is signed in on this connection: open a new connection")
	}
	if err := c.Login(c.app.Qualify(m.id), m.info); err != nil {
		return codedError{err, codeUnauthorized}
	}
	c.Authorized()
	c.Send(frame("pusher:signin_success", "", object(map[string]any{"user_data": a.UserData})))
	return nil
}

// trigger sends a client event to the other subscribers of a channel.
func (c client) trigger(cmd *command) error {
	group := c.app.Qualify(string(cmd.Channel))
	member, joined := c.Member(group)
	switch {
	case !strings.HasPrefix(cmd.Event, clientPrefix) || !ValidName(cmd.Event):
		return fmt.Errorf("unknown event: the name of a client event must start with %s and have at most %d bytes", clientPrefix, NameMax)
	case !c.app.ClientEvents:
		return errors.New("client events are off: set client_events = true for the application")
	case !cmd.Channel.Signed() || cmd.Channel.Encrypted():
		return errors.New("client events need a private or presence channel that is not encrypted")
	case !joined:
		return errors.New("subscribe to the channel before you send client events to it")
	}
	data := []byte("{}")
	if cmd.Data != nil {
		data = compact(cmd.Data)
	}
	if refusal := c.Execute(protocol.Command{Type: protocol.CmdPublish, Group: group, Event: cmd.Event, Data: data}); refusal != nil {
		if refusal.Code == "rate" {
			return codedError{refusal, codeClientRate}
		}
		return refusal
	}
	if c.app.Wants(HookClientEvent) {
		c.dialect.Hook(c.app, HookEvent{Name: HookClientEvent, Channel: cmd.Channel, Event: cmd.Event, Data: new(DataText(data)),
			SocketID: SocketID(c.ID()), UserID: Unqualify(member)})
	}
	return nil
}
