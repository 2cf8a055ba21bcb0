package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

// historyRoutes serves the history of a fleet of gw-1 and gw-2. gw-0 refuses the requests.
func (n *fakeNode) historyRoutes(mux *http.ServeMux) {
	if n.name == "gw-0" {
		return
	}
	events := []pushdapi.HistoryEvent{
		{Node: "gw-1", Event: "published", ID: "order-9", User: "u-away", Token: "billing", Class: "normal"},
		{Node: "gw-1", Event: "dropped", ID: "order-9", User: "u-away", Reason: "unreachable"},
		{Node: "gw-1", Event: "published", ID: "bill-1", User: "u-away", Token: "billing", Class: "stored"},
		{Node: "gw-1", Event: "stored", ID: "bill-1", User: "u-away", Seq: 88},
		{Node: "gw-2", Event: "written", ID: "bill-1", User: "u-away", Seq: 88, Conn: "0.1.1"},
		{Node: "gw-2", Event: "closed", User: "u-away", Conn: "0.1.1", Reason: "gone", AgeSeconds: 12},
		{Node: "gw-1", Event: "acked", User: "u-away", Seq: 90, Conn: "0.2.1"},
		{Node: "gw-1", Event: "closed", User: "u-away", Conn: "0.2.1", Reason: "heartbeat", AgeSeconds: 80},
	}
	for i := range events {
		events[i].At = fakeTime().Add(time.Duration(i-len(events)) * time.Second)
	}
	events = append(events, pushdapi.HistoryEvent{At: fakeTime().Add(-630 * time.Second), Node: "gw-2", Event: "dropped", ID: "early", User: "u-early", Reason: "unreachable"})
	for _, seq := range []uint64{5, 6} {
		events = append(events, pushdapi.HistoryEvent{At: fakeTime(), Node: "gw-1", Event: "stored", ID: fmt.Sprint("note-", seq), User: "u-full", Seq: seq})
	}
	events = append(events, pushdapi.HistoryEvent{At: fakeTime(), Node: "gw-1", Event: "stored", ID: "note-7", User: "u-other", Seq: 7})
	mux.HandleFunc("GET /v1/users/u-full/messages", func(w http.ResponseWriter, _ *http.Request) {
		apptest.Answer(w, pushdapi.History{Count: 1, Messages: []json.RawMessage{[]byte(`{"seq":6,"data":1}`)}})
	})
	serve := func(w http.ResponseWriter, r *http.Request) {
		var all pushdapi.FleetHistory
		for i, node := range []string{"gw-1", "gw-2"} {
			if r.FormValue("here") == "1" && node != n.name {
				continue
			}
			all.Nodes = append(all.Nodes, pushdapi.NodeHistory{Node: node, Since: fakeTime().Add(-time.Duration(10+i) * time.Minute), DropsSince: fakeTime().Add(-3 * time.Hour),
				Events: slices.DeleteFunc(slices.Clone(events), func(e pushdapi.HistoryEvent) bool {
					return e.Node != node || r.FormValue("acked") != "" && e.Event != "acked" || e.User != r.PathValue("u") && (e.ID == "" || e.ID != r.PathValue("id"))
				})})
		}
		if r.PathValue("id") == "cut-off" {
			all.UnansweredNodes = []string{"gw-3"}
		}
		apptest.Answer(w, all)
	}
	mux.HandleFunc("GET /v1/messages/{id}", serve)
	mux.HandleFunc("GET /v1/users/{u}/history", serve)
	mux.HandleFunc("GET /v1/users/u-away/groups", func(w http.ResponseWriter, _ *http.Request) {
		apptest.Answer(w, pushdapi.Follows{Groups: []string{"news", "room:5"}})
	})
}
