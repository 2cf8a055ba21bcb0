package input

import (
	"cmp"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
)

// handleDialect passes one client message to the dialect.
func (s *commands) handleDialect(slot uint32, c *conn.Conn, b []byte) {
	if c.Is(conn.FlagTraced) {
		s.trace.Event(slot, c, pushdapi.TraceEvent{Event: "up", Bytes: len(b)})
	}
	s.dialect.Receive(&dialectClient{s, slot, c}, b)
}

// dialectClient implements protocol.Client.
type dialectClient struct {
	s    *commands
	slot uint32
	c    *conn.Conn
}

func (d *dialectClient) ID() protocol.ConnID { return d.s.conns.DialectID(d.slot, d.c) }
func (d *dialectClient) App() string         { return d.s.conns.AppName(d.c) }
func (d *dialectClient) Authorized()         { d.c.ClearExpiry() }

func (d *dialectClient) Send(text []byte) {
	if d.c.State() == conn.StateOpen {
		d.s.out.Control(d.slot, d.c, d.c.Protocol().Control(d.s.conns.Scratch(), "", "", text))
	}
}

func (d *dialectClient) Close(why push.CloseReason, detail string) {
	d.s.out.End(d.slot, output.Graceful, why, detail)
}

func (d *dialectClient) Login(user string, profile []byte) error {
	err := d.s.logins.LoginAuthorized(d.slot, d.c, user)
	if err == nil {
		d.s.conns.SetProfile(d.slot, profile)
	}
	return err
}

func (d *dialectClient) User() (string, []byte) {
	return d.s.node.Router.First(d.s.conns.Handle(d.slot), d.c.Users), d.s.conns.Profile(d.slot)
}

func (d *dialectClient) Execute(cmd protocol.Command) *protocol.CommandError {
	var code string
	var err error
	if cmd.Type == protocol.CmdPublish { // a pass for that would cost memory in every private group
		user, _ := d.User()
		rooms := d.s.rooms
		code, err = rooms.Publish(d.slot, cmp.Or(rooms.Member(d.slot, cmd.Group), user, d.s.conns.GuestName(d.slot, d.c)), &cmd)
	} else {
		code, err = d.s.execute(d.slot, d.c, &cmd, new(protocol.Lost))
	}
	if err != nil {
		return &protocol.CommandError{Code: code, Message: err.Error()}
	}
	if cmd.Pass != nil && cmd.Pass.Member != "" && !d.c.Is(conn.FlagTraced) && d.s.trace.Active() {
		d.s.trace.Opened(d.slot, d.c, []string{cmd.Pass.Member})
	}
	if d.c.Is(conn.FlagsTee) && (cmd.Type == protocol.CmdBind || cmd.Type == protocol.CmdUnbind) {
		d.s.tee.Moved(d.slot, d.c, cmd.Type, cmd.Group)
	}
	return nil
}

func (d *dialectClient) Member(group string) (string, bool) {
	return d.s.rooms.Member(d.slot, group), d.s.members.In(d.c, group)
}

func (d *dialectClient) CountSubscribe(group, refusal string, err error) {
	if d.c.State() == conn.StateOpen {
		d.s.members.CountSubscribe(d.slot, d.c, group, refusal, err)
	}
}

func (d *dialectClient) CountCommand(refusal string, err error) {
	if d.c.State() == conn.StateOpen {
		d.s.conns.CountResult(d.slot, d.c, pushdapi.RequestCommand, refusal, err)
	}
}
