package api

import (
	"net/http"
	"strconv"

	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// stampParameter carries router.Order.Stamp to the other nodes. A node that was stalled may get the
// request after a later one, and must not take it for new.
const stampParameter = "stamp"

// giveOrder records a ban or membership override on this node, and sets its stamp. It returns the request
// for the other nodes, or nil if it has responded with an error.
func (p *Server) giveOrder(w http.ResponseWriter, r *http.Request, o *router.Order) *http.Request {
	query := r.URL.Query()
	if isFromNode(r) {
		o.Stamp, _ = strconv.ParseInt(query.Get(stampParameter), 10, 64) // release 0.3.0 sends none
	}
	if err := p.broker.Router.Orders.Give(o); err != nil {
		refuseOrder(w, err)
		return nil
	}
	query.Set(stampParameter, strconv.FormatInt(o.Stamp, 10))
	r = r.Clone(r.Context())
	r.URL.RawQuery = query.Encode()
	return r
}
