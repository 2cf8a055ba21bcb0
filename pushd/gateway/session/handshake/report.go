package handshake

import (
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

var noTimeForReports = &wire.HTTPError{Status: http.StatusServiceUnavailable, Code: "busy", Message: "logins are waiting, so the node takes no reports: report less often"}

// takeReport counts the report of a client that has no connection, and ends the request. It never counts as a login.
func (h *Handshakes) takeReport(slot uint32, r *wire.Request, head []byte) {
	h.forwarded(slot, head)
	began := h.node.Clock.Now()
	refusal := h.countReport(slot, r)
	h.conns.Admission.Spend(time.Duration(h.node.Clock.Now() - began))
	response := wire.AppendJSON(h.conns.Scratch(), r, []byte(`{"type":"ok"}`+"\n"))
	if refusal != nil {
		response = wire.AppendHTTPError(h.conns.Scratch(), refusal, r)
	}
	h.out.Control(slot, h.conns.Conn(slot), response)
	h.out.End(slot, output.Answered, push.CloseClient, "report")
}

func (h *Handshakes) countReport(slot uint32, r *wire.Request) *wire.HTTPError {
	c := h.conns.Conn(slot)
	switch {
	case h.networks.Denied(h.conns.PeerOf(c).Addr()):
		return deniedAddress
	case h.needsTLS(slot, c):
		return plainClient
	case h.stopping || h.conns.Admission.Len() > 0 || h.conns.Admission.Overloaded(h.loop.Now()):
		return noTimeForReports
	}
	report, token, err := wire.ParseReport(r.Report)
	if err != nil {
		return &wire.HTTPError{Status: http.StatusBadRequest, Code: "bad_field", Message: err.Error()}
	}
	r.Token = token
	h.conns.CountReport(h.reporter(slot, r), report)
	return nil
}

// reporter returns the user whom a report's credential would log in, or "".
func (h *Handshakes) reporter(slot uint32, r *wire.Request) string {
	if h.access.Verifier == nil || h.anyPage(slot, r) && r.AllowOrigin == "" && r.Foreign() {
		return ""
	}
	id, bad, _ := h.identify(slot, r, 0)
	if bad != nil || h.node.Router.Revocations.Check(id.Users[0], id.Login, id.Issued) != nil {
		return ""
	}
	return id.Users[0]
}
