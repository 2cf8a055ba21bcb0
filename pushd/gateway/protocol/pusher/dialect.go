package pusher

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// HookEvent is one event of a webhook.
type HookEvent struct {
	Name     string  `json:"name"`
	Channel  Channel `json:"channel"`
	Event    string  `json:"event,omitempty"`
	Data     *string `json:"data,omitempty"`
	SocketID string  `json:"socket_id,omitempty"`
	UserID   string  `json:"user_id,omitempty"`
	Count    int64   `json:"subscription_count,omitempty"`
}

// Dialect implements protocol.Dialect.
type Dialect struct {
	Apps *Apps
	// Hook queues a webhook event, if the application wants it. It must not wait.
	Hook func(*App, HookEvent)
	// Joined is told of each subscription to a channel that App.Counts. It must not wait.
	Joined func(group string)
}

// keyIn returns the key in a path of the form [PREFIX]/app/KEY.
func keyIn(path string) (key string, ok bool) {
	slash := strings.LastIndexByte(path, '/')
	return path[slash+1:], slash >= 0 && strings.HasSuffix(path[:slash], "/app")
}

// Claims implements wire.Route.
func (d *Dialect) Claims(path string) bool {
	_, ok := keyIn(path)
	return ok && len(d.Apps.All()) > 0
}

// Subprotocol implements wire.Route. The SDK for Swift offers it.
func (*Dialect) Subprotocol() string { return "pusher-channels-protocol-7" }

// Admit implements protocol.Dialect.
func (d *Dialect) Admit(r *wire.Request) (terms protocol.Admission, refusal *wire.HTTPError) {
	key, _ := keyIn(r.Claimed.Path)
	app := d.Apps.find(func(a *App) bool { return a.Key == key })
	refuse := func(code, message string) (protocol.Admission, *wire.HTTPError) {
		if app != nil {
			terms.App = app.Name
		}
		return terms, &wire.HTTPError{Status: http.StatusForbidden, Code: code, Message: message}
	}
	switch version := r.Claimed.Query().Get("protocol"); {
	case app == nil:
		return refuse(refusedApp, "no application has this key: use the key in the node's configuration")
	case version != "" && version != "5" && version != "6" && version != "7": // the SDKs for Java and .NET say 5
		return refuse(refusedBadVersion, "this protocol version is not supported: use ?protocol=7")
	case r.Origin != "" && len(app.Origins) > 0 && !app.Origins.Allows(r.Origin):
		return refuse("cross_origin", "this origin is not allowed: add it to the application's origins")
	}
	return protocol.Admission{App: app.Name, Deadline: app.AuthTimeout}, nil
}

// Protects implements protocol.Dialect. Without a signature, a client can only subscribe to public channels.
func (d *Dialect) Protects(use protocol.Use, name string) bool {
	app, rest, qualified := strings.Cut(name, ":")
	if !qualified || d.Apps.ByName(app) == nil {
		return false
	}
	channel := Channel(rest)
	return use != protocol.UseJoin || !channel.Valid() || channel.Signed()
}

// Name implements protocol.Dialect.
func (*Dialect) Name() string { return "pusher" }

// SocketID implements protocol.Dialect.
func (*Dialect) SocketID(id protocol.ConnID) string { return SocketID(id) }

// ParseSocketID implements protocol.Dialect.
func (*Dialect) ParseSocketID(text string) (protocol.ConnID, bool) { return ParseSocketID(text) }

// Greeting implements protocol.Dialect.
func (*Dialect) Greeting(id protocol.ConnID) []byte {
	return frame("pusher:connection_established", "", fmt.Sprintf(`{"socket_id":%q,"activity_timeout":%d}`, SocketID(id), activityTimeout))
}

// Receive implements protocol.Dialect.
func (d *Dialect) Receive(c protocol.Client, message []byte) {
	app := d.Apps.ByName(c.App())
	if app == nil {
		c.Close(push.CloseAuth, "the connection's application is no longer configured")
		return
	}
	cmd, err := parseCommand(message)
	if err == nil {
		err = client{c, app, d}.execute(&cmd)
	}
	if err != nil {
		c.Send(errorFrame(codeOf(err), err.Error()))
	}
}

// codedError is an error with a code for pusher:error.
type codedError struct {
	error
	code uint16
}

func unauthorized(message string) error { return codedError{errors.New(message), codeUnauthorized} }

func codeOf(err error) uint16 {
	coded, _ := errors.AsType[codedError](err)
	return coded.code
}
