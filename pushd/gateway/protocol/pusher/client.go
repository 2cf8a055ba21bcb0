package pusher

import (
	"errors"
	"net/http"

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
		run = c.signIn
	default:
		return errors.New("unknown event")
	}
	args, err := cmd.arguments()
	if err != nil {
		return err
	}
	return run(args)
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
	if err != nil && len(a.Channel) <= len(userPrefix)+NameMax {
		kind, status := "SubscriptionError", http.StatusBadRequest
		if codeOf(err) == codeUnauthorized {
			kind, status = "AuthError", http.StatusUnauthorized
		}
		c.Send(frame(subscriptionError, a.Channel, object(map[string]any{"type": kind, "error": err.Error(), "status": status})))
	}
	return err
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
	if a.Channel.Presence() {
		return errors.New("presence channels are not supported")
	}
	if a.Channel.Signed() {
		if !c.app.authorizes(SocketID(c.ID())+":"+string(a.Channel), a.Auth) {
			return unauthorized(badSignature)
		}
		c.Authorized()
	}
	if refusal := c.Execute(protocol.Command{Type: protocol.CmdBind, Group: c.app.Qualify(string(a.Channel))}); refusal != nil {
		return refusal
	}
	c.Send(frame(subscribed, a.Channel, "{}"))
	return nil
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
