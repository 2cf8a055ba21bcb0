//go:build integration

package node_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
)

func TestAckOnlyAcknowledgesWithoutASession(t *testing.T) {
	t.Parallel()
	n := fleetMember(t, testkeeper.Start(t, 1, nil), "store", 1)
	waitFor(t, "a stored message", func() bool {
		r, err := n.API.Send(t.Context(), pushdapi.Send{User: "ann", Class: "stored", Data: []byte(`"kept"`)})
		return err == nil && r.Stored > 0
	})
	c := read(t, n, "user=ann&resume=1", 0)
	c.next("kept")
	var frame struct{ Pos string }
	if err := json.Unmarshal(c.body.Bytes(), &frame); err != nil {
		t.Fatal(err)
	}
	f := func(user, position string, status int, want string) {
		t.Helper()
		r, err := http.Get("http://" + n.Client() + "/connect?ack=only&user=" + user + "&last=" + position)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		if body, _ := io.ReadAll(r.Body); r.StatusCode != status || !strings.Contains(string(body), want) || strings.Contains(string(body), "hello") {
			t.Errorf("%s at %q: %s, %s", user, position, r.Status, body)
		}
	}
	f("ann", "", http.StatusBadRequest, "needs a position")
	f("bob", frame.Pos, http.StatusBadRequest, "needs a position")
	f("ann", frame.Pos, http.StatusOK, `{"type":"ok"}`)
	waitFor(t, "the acknowledgement", func() bool {
		all, err := n.API.Inbox(t.Context(), 10)
		return err == nil && len(all.Top) == 0
	})
}
