package api

import (
	"net/http"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// stampParameter carries router.Order.Stamp to the other nodes. A node that was stalled may get the
// request after a later one, and must not take it for new.
const stampParameter = "stamp"

// giveOrder records a ban or membership override on this node, and calls apply, which gets the request for the other
// nodes and returns the response, or an error of the store. An order that revokes access is applied even if it cannot
// be recorded.
func (p *Server) giveOrder(w http.ResponseWriter, r *http.Request, o *router.Order, apply func(*http.Request) (any, error)) {
	query := r.URL.Query()
	if isFromNode(r) {
		o.Stamp, _ = strconv.ParseInt(query.Get(stampParameter), 10, 64) // release 0.3.0 sends none
	}
	err := p.broker.Router.Orders.Give(o)
	if err != nil && !o.Revokes() {
		refuse(w, http.StatusServiceUnavailable, push.DropMemory.String(), err.Error())
		return
	}
	query.Set(stampParameter, strconv.FormatInt(o.Stamp, 10))
	r = r.Clone(r.Context())
	r.URL.RawQuery = query.Encode()
	response, storeErr := apply(r)
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, push.DropMemory.String(), "applied only to open connections: "+err.Error())
		return
	}
	if storeErr != nil {
		w.Header().Set("Retry-After", "1")
		refuse(w, http.StatusServiceUnavailable, "store", "the change is in force, but the message store has not recorded from which message on it applies; repeat the request")
		return
	}
	answer(w, http.StatusOK, response)
}
