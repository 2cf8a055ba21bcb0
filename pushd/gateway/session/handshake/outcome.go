package handshake

import (
	"regexp"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
)

// claimedUserMax limits the bytes of an unverified user name that the list of closed connections keeps.
const claimedUserMax = 256

// countRefusal counts a refused connect, and labels the connection with the user and application that it claims.
// It leaves the count of invalid requests to rejectInvalid. r is nil if the request could not be read.
func (h *Handshakes) countRefusal(slot uint32, why push.CloseReason, e *wire.HTTPError, r *wire.Request) {
	if r == nil || why == push.CloseBadRequest || why == push.CloseShadow {
		h.out.SetRefused(slot, "")
		return
	}
	client := h.claimedClient(slot, r)
	h.out.SetRefused(slot, strings.Clone(client.User[:min(len(client.User), claimedUserMax)]))
	client.Detail = e.Message
	if e.Code == foreignPage.Code {
		client.Origin = r.Origin
	}
	if a := h.node.Apps.Of(client.User); a != nil {
		h.out.SetRefusedApp(slot, a.Name)
	}
	h.conns.LoginRefused(client.User)
	h.outcomes.Refused(refusedRequest(why), h.out.RefusedApp(slot), e.Code, client)
}

// CountAbandoned counts a failed connect if a client has closed its connection while the node made its login wait.
func (h *Handshakes) CountAbandoned(slot uint32, c *conn.Conn) {
	if c.Why != push.CloseGone && c.Why != push.CloseClient {
		return
	}
	if h.conns.Admission.Requests.Has(slot) && h.conns.Admission.Overloaded(h.loop.Now()) {
		h.outcomes.Refused(pushdapi.RequestConnect, "", push.CloseBusy.String(), outcome.Client{Addr: h.conns.PeerOf(c).Addr()})
		return
	}
	w := h.waiting[slot]
	if w == nil {
		return
	}
	reason, app := "store", ""
	if w.state == awaitingKeys {
		reason = string(auth.CodeKeys)
	}
	if a := h.node.Apps.Of(w.client.User); a != nil {
		app = a.Name
	}
	h.outcomes.Refused(pushdapi.RequestConnect, app, reason, w.client)
}

// credential finds a token or user name in a request that cannot be parsed.
var credential = regexp.MustCompile(`(?:[?&]token=|Bearer )([\w.-]+)|[?&]user=([^&\s]+)`)

// rejectInvalid refuses and counts an invalid request. Unlike a scanner, a real client names a user in its head.
func (h *Handshakes) rejectInvalid(slot uint32, e *wire.HTTPError, r *wire.Request, head []byte) {
	const searchedMax = 2 << 10
	client := outcome.Client{Addr: h.conns.PeerOf(h.conns.Conn(slot)).Addr(), Detail: e.Message}
	if found := credential.FindSubmatch(head[:min(len(head), searchedMax)]); found != nil {
		client.User = auth.ClaimedUser(string(found[1])) + string(found[2])
	}
	h.outcomes.Refused(pushdapi.RequestInvalid, "", e.Code, client)
	h.reject(slot, push.CloseBadRequest, e, r)
}

// refusedRequest keeps the clients that an operator has shut out from lowering the success rate.
func refusedRequest(why push.CloseReason) string {
	if why == push.CloseDenied || why == push.CloseKicked {
		return pushdapi.RequestBlocked
	}
	return pushdapi.RequestConnect
}

func (h *Handshakes) claimedClient(slot uint32, r *wire.Request) outcome.Client {
	client := outcome.Client{Addr: h.conns.PeerOf(h.conns.Conn(slot)).Addr(), Program: r.Client, Transport: r.Proto}
	if r.Token != "" {
		client.User = auth.ClaimedUser(r.Token)
	} else if len(r.Users) > 0 {
		client.User = r.Users[0]
	}
	return client
}

// countCORS counts whether a browser will let its page read the response. WebSockets are exempt from CORS.
func (h *Handshakes) countCORS(slot uint32, r *wire.Request) {
	_, host, _ := strings.Cut(r.Origin, "://")
	switch {
	case r.Origin == "" || r.WSKey != "" || strings.EqualFold(host, r.Host):
	case r.AllowOrigin != "":
		h.outcomes.Succeeded(pushdapi.RequestCORS, "")
	default:
		client := h.claimedClient(slot, r)
		client.Origin = r.Origin
		h.outcomes.Refused(pushdapi.RequestCORS, "", foreignPage.Code, client)
	}
}
