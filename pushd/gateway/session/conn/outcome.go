package conn

import (
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// anonymousMax is how many sessions without a user can count as different clients at one address, such as a proxy's.
// Their slots tell them apart, because a client that reconnects mostly gets its slot again.
const anonymousMax = 16

// CountOutcome counts a request of an open connection. refusal is the error code, or "" for a success, and detail is
// the error message.
func (r *Records) CountOutcome(slot uint32, c *Conn, request, refusal, detail string) {
	if c.Is(FlagCheckUser) { // its successes would hide that real clients fail
		return
	}
	if refusal != "" {
		r.outcomes.Refused(request, r.AppName(c), refusal, r.outcomeClient(slot, c, detail))
		return
	}
	r.outcomes.Succeeded(request, r.AppName(c))
}

// CountConnect counts a successful connect.
func (r *Records) CountConnect(slot uint32, c *Conn) {
	r.CountOutcome(slot, c, pushdapi.RequestConnect, "", "")
	r.CountUser(slot, c)
	client := r.outcomeClient(slot, c, "")
	if push.IsTestUser(client.User) {
		return
	}
	r.outcomes.Admitted(client.Addr, client.User)
	if !client.Anonymous {
		r.outcomes.Attempted(r.AppName(c), lockout.Attempt{User: client.FleetHash()})
	}
	if c.Protocol().Polled { // it may have waited on an open socket
		return
	}
	if time.Duration(r.NowMS-c.Opened())*time.Millisecond > slowLogin {
		r.outcomes.Failed(pushdapi.RequestSlowLogin, r.AppName(c), "slow", client)
	}
}

// sessionClient tells all sessions without a user apart, which suits failures that do not end a session.
func (r *Records) sessionClient(slot uint32, c *Conn) outcome.Client {
	client := r.outcomeClient(slot, c, "")
	if client.Anonymous {
		client.User = strconv.Itoa(int(slot))
	}
	client.Polls = c.Protocol().Polled
	return client
}

func (r *Records) outcomeClient(slot uint32, c *Conn, detail string) outcome.Client {
	client := outcome.Client{Addr: r.PeerOf(c).Addr(), User: r.node.Router.First(r.Handle(slot), c.Users), Detail: detail,
		Program: r.Client(slot).Name, Transport: c.Proto()}
	if client.User == "" && c.State() == StateOpen {
		client.User, client.Anonymous = strconv.Itoa(int(slot%anonymousMax)), true
	}
	return client
}

// CountResult is CountOutcome for a command's result, whose code is valid only with an error.
func (r *Records) CountResult(slot uint32, c *Conn, request, code string, err error) {
	if err == nil {
		r.CountOutcome(slot, c, request, "", "")
		return
	}
	r.CountOutcome(slot, c, request, code, err.Error())
}

// CountJoinFailure counts a group that a token or a back end has assigned, and that the connection cannot join.
func (r *Records) CountJoinFailure(slot uint32, c *Conn, err error) {
	r.outcomes.Failed(pushdapi.RequestSubscribe, r.AppName(c), "group", r.outcomeClient(slot, c, err.Error()))
}

// CountReport counts a report that a client has sent to the node itself. user is empty unless a credential vouches for the name.
func (r *Records) CountReport(user string, report pushdapi.Report) {
	app := ""
	if a := r.node.Apps.Of(user); a != nil {
		app = a.Name
	}
	report.Sample = "" // only a back end can tell whether it is right
	r.outcomes.Reported(app, user, report)
}

func (r *Records) countHandshake(slot uint32, reason string) {
	r.CountOutcome(slot, r.Conn(slot), pushdapi.RequestTLS, reason, "")
}

// slowLogin is the time from the accept to the hello, or to the end of the connection, that counts as a failure.
const slowLogin = 2 * time.Second

// CountClose counts the outcomes that only the end of a connection shows.
func (r *Records) CountClose(c *Conn, closed *stats.ClosedConn) {
	client := outcome.Client{Addr: closed.Peer.Addr(), User: closed.User, Detail: closed.Detail, Program: closed.Labels.Client, Transport: closed.Proto}
	switch {
	case c.Why == push.CloseProxy:
		r.outcomes.Refused(pushdapi.RequestBlocked, "", c.Why.String(), client)
	case c.Why == push.CloseHandshakeTimeout || c.Why == push.CloseHandshakePressure || c.Why == push.CloseTLS:
		r.outcomes.Refused(pushdapi.RequestInvalid, "", c.Why.String(), client)
	case c.Why == push.CloseGone && c.Proto() == push.ProtoNone && closed.Age > slowLogin:
		r.outcomes.Failed(pushdapi.RequestSlowLogin, "", "abandoned", client)
	case closed.User == "" && c.Queue.App == 0: // it never had a session
	case c.Why == push.CloseDrain || c.Is(FlagCheckUser):
	case c.Protocol().Polled && (c.Why == push.ClosePollDone || c.Why == push.CloseGone):
	default:
		r.countSessionEnd(c, closed, client)
	}
}

func (r *Records) countSessionEnd(c *Conn, closed *stats.ClosedConn, client outcome.Client) {
	if c.Why == push.CloseClient {
		return
	}
	if client.User == "" { // it counts as the same client if it gets its slot again
		client.User, client.Anonymous = strconv.Itoa(int(closed.Handle.Slot())), true
	}
	r.outcomes.Failed(pushdapi.RequestClose, r.AppName(c), c.Why.String(), client)
}
