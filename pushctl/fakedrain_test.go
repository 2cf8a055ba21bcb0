package main

import (
	"encoding/json"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

// drainRoutes send half of the clients away each time that somebody asks how far it is;
// of gw-2 nobody leaves.
func (n *fakeNode) drainRoutes(mux *http.ServeMux) {
	now := pushdapi.Drain{Node: n.name, State: pushdapi.DrainNone, Connections: 4000}
	f := func(w http.ResponseWriter, r *http.Request) {
		n.mu.Lock()
		defer n.mu.Unlock()
		switch said := now; r.Method {
		case http.MethodPost:
			var o pushdapi.DrainOrder
			_ = json.NewDecoder(r.Body).Decode(&o)
			if now.Again = now.State == pushdapi.DrainAll; !now.Again {
				now.State, now.Rate, now.Of = pushdapi.DrainAll, o.Rate, now.Connections
			}
			apptest.Answer(w, now)
		case http.MethodDelete:
			now.State = pushdapi.DrainNone
			apptest.Answer(w, said)
		default:
			if n.name != "gw-2" {
				now.Connections /= 2
				now.Asked, now.Seconds = now.Of-now.Connections, 8
			}
			now.Again = false
			apptest.Answer(w, now)
		}
	}
	for _, method := range []string{"POST", "GET", "DELETE"} {
		mux.HandleFunc(method+" /v1/drain", f)
	}
}
