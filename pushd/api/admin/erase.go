package admin

import (
	"net/http"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

// erase removes a user from the fleet. The log gets the caller, but not the user.
func (a *API) erase(w http.ResponseWriter, r *http.Request) error {
	if a.c.Erase == nil {
		return nowhere(w, r)
	}
	if _, err := query(r); err != nil {
		return err
	}
	var order pushdapi.EraseOrder
	if err := body(r, &order); err != nil {
		return err
	}
	if order.User == "" || len(order.User) > push.IDMax || order.User[0] == 0 {
		return badBody("user must be a name of 1 to %d bytes", push.IDMax)
	}
	if push.LooksLikePattern(order.User) {
		return badBody("%.60q %s", order.User, push.NoPattern)
	}
	if err := a.erasures.enter(0); err != nil {
		return err
	}
	defer a.erasures.leave()
	a.c.Log.Info("erasing a user", "by", access.Actor(r.Context()))
	result, err := a.c.Erase(r.Context(), order.User)
	if err != nil {
		return refuse(http.StatusServiceUnavailable, "store_failed", "the user is not erased yet: %s; check pushctl store, and repeat the call", err)
	}
	return reply(w, result, nil)
}
