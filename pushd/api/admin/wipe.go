package admin

import (
	"net/http"

	"github.com/pushfleet/pushfleet/pushd/api/access"
)

// wipe removes deleted data from the disks now.
func (a *API) wipe(w http.ResponseWriter, r *http.Request) error {
	if a.c.Wipe == nil {
		return nowhere(w, r)
	}
	if _, err := query(r); err != nil {
		return err
	}
	if err := a.wipes.enter(0); err != nil {
		return err
	}
	defer a.wipes.leave()
	a.c.Log.Info("wiping deleted data", "by", access.Actor(r.Context()))
	result, err := a.c.Wipe(r.Context())
	if err != nil {
		return refuse(http.StatusServiceUnavailable, "store_failed", "the disks are not wiped yet: %s; check pushctl store, and repeat the call", err)
	}
	return reply(w, result, nil)
}
