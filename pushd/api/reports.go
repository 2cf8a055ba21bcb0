package api

import (
	"fmt"
	"io"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// serveReport counts a client's report that a back end forwards. The back end vouches for it by naming its user.
func (p *Server) serveReport(w http.ResponseWriter, r *http.Request, _ names) {
	user, app := r.URL.Query().Get("user"), ""
	if user != "" {
		if !push.GoodName(user, push.UserIDMax) || push.LooksLikePattern(user) {
			refuse(w, http.StatusBadRequest, "bad_field", fmt.Sprintf("user must be the name of one user, with at most %d bytes", push.UserIDMax))
			return
		}
		if err := access.From(r.Context()).NeedUser(user); err != nil {
			access.Refuse(w, err)
			return
		}
	}
	body, _ := io.ReadAll(io.LimitReader(r.Body, wire.ReportMax+1)) // a part of the body is not a valid report
	report, _, err := wire.ParseReport(body)
	if err != nil { // anybody can choose the body, so this must not count as a refusal of the back end
		answer(w, http.StatusBadRequest, &pushdapi.Error{Code: "bad_field", Message: err.Error()})
		return
	}
	if a := p.broker.Apps.Of(user); a != nil {
		app = a.Name
	}
	p.Outcomes.Reported(app, user, report)
	answer(w, http.StatusOK, struct{}{})
}
