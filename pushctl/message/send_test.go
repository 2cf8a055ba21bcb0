package message

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

// TestSendOverSeveralNodes counts a user as absent only if no node has him.
func TestSendOverSeveralNodes(t *testing.T) {
	node := func(users ...string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/version" {
				return
			}
			if r.URL.Query().Get("here") != "1" {
				t.Error("a node of several is not told that others are asked too")
			}
			var m pushdapi.Send
			if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
				t.Error(err)
			}
			var res pushdapi.Result
			for _, u := range append(m.Users, m.User) {
				switch {
				case slices.Contains(users, u):
					res.Delivered++
				case u != "":
					res.Absent++
				}
			}
			apptest.Answer(w, res)
		}))
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	nodes := strings.Join([]string{node("ann"), node("bob", "ann"), node()}, ",")
	f := func(want string, args ...string) {
		t.Helper()
		var out strings.Builder
		e := app.Blank()
		e.Out, e.Err = &out, &out
		if code := app.Run(append([]string{"send", "--node", nodes}, args...), e, Send); code != app.ExitFine || out.String() != want+"\n" {
			t.Errorf("%v: exit %d: %s", args, code, out.String())
		}
	}
	f("delivered to 1 connection", "bob", "x")
	f("delivered to 2 connections", "ann", "x")
	f("1 user not connected", "eve", "x")
	f("delivered to 3 connections; 1 user not connected", "ann", "eve", "bob", "x")
}
