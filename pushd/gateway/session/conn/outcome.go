package conn

import (
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// anonymousMax is how many sessions without a user can count as different clients at one address, such as a proxy's.
// Their slots tell them apart, because a client that reconnects mostly gets its slot again.
const anonymousMax = 16

// CountOutcome counts a request of an open connection. refusal is the error code, or "" for a success.
func (r *Records) CountOutcome(slot uint32, c *Conn, request, refusal string) {
	if c.Is(FlagCheckUser) { // its successes would hide that real clients fail
		return
	}
	if refusal == "" {
		r.node.Outcomes.Succeeded(request, r.AppName(c))
		return
	}
	client := outcome.Client{Addr: r.PeerOf(c).Addr(), User: r.node.Router.First(r.Handle(slot), c.Users)}
	if client.User == "" && c.State() == StateOpen {
		client.User, client.Anonymous = strconv.Itoa(int(slot%anonymousMax)), true
	}
	r.node.Outcomes.Refused(request, r.AppName(c), refusal, client)
}

// CountResult is CountOutcome for a command's result, whose code is valid only with an error.
func (r *Records) CountResult(slot uint32, c *Conn, request, code string, err error) {
	if err == nil {
		code = ""
	}
	r.CountOutcome(slot, c, request, code)
}

func (r *Records) countHandshake(slot uint32, reason string) {
	r.CountOutcome(slot, r.Conn(slot), pushdapi.RequestTLS, reason)
}

// A session is short if it ends before these times. Clients also leave by themselves, as from page to page.
const (
	shortSession = 20 * time.Second
	shortVisit   = 2 * time.Second
)

// CountClose counts the outcomes that only the end of a connection shows.
func (r *Records) CountClose(c *Conn, closed *stats.ClosedConn) {
	client := outcome.Client{Addr: closed.Peer.Addr(), User: closed.User}
	switch {
	case c.Why == push.CloseProxy:
		r.node.Outcomes.Refused(pushdapi.RequestBlocked, "", c.Why.String(), client)
	case c.Why == push.CloseBadRequest || c.Why == push.CloseHandshakeTimeout || c.Why == push.CloseHandshakePressure || c.Why == push.CloseTLS:
		r.node.Outcomes.Refused(pushdapi.RequestInvalid, "", c.Why.String(), client)
	case closed.User == "" && c.Queue.App == 0: // it never had a session
	case c.Protocol().Polled || c.Why == push.CloseDrain || c.Is(FlagCheckUser):
	case closed.Age < shortVisit || closed.Age < shortSession && c.Why != push.CloseClient:
		r.node.Outcomes.ShortSession(r.AppName(c), c.Why.String(), client)
	}
}
