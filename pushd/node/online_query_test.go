//go:build integration

package node_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func onlineAt(t *testing.T, n *testnode.Node, users []string) []string {
	t.Helper()
	query, _ := json.Marshal(pushdapi.OnlineQuery{Users: users})
	status, body := callAPI(t, n, http.MethodPost, "/v1/online", string(query))
	var result backend.Online
	if err := json.Unmarshal([]byte(body), &result); err != nil || status != http.StatusOK || result.UnansweredNodes != nil {
		t.Fatal(status, body, err)
	}
	return result.Users
}

func TestEveryNodeKnowsWhoIsOnline(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	var users, want []string
	for i := range pushdapi.OnlineUsersMax {
		users = append(users, fmt.Sprint("u", i))
	}
	for i, user := range users[:60] { // each node is the owner of some, and the gateway of others
		n := nodes[i%len(nodes)]
		c := read(t, n, "resume=1&user="+user, 0)
		if i%2 == 0 {
			want = append(want, user)
			continue
		}
		c.conn.Close() // its node keeps its log, and stays subscribed
		waitFor(t, user+" has left", func() bool {
			info, err := n.API.User(t.Context(), user)
			return err == nil && !info.Online
		})
		if got := onlineAt(t, nodes[(i+1)%len(nodes)], []string{user}); len(got) > 0 {
			t.Errorf("%s is online after leaving", user)
		}
	}
	for _, n := range nodes {
		if got := onlineAt(t, n, append(users[:len(users)-1:len(users)-1], users[0])); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", n.Name(), got, want)
		}
	}
}

func TestBadOnlineQueriesAreRefused(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, nil)
	for body, want := range map[string]string{`{}`: "at most 1000", `{"users":[""]}`: "not the name", `{"user":"ann"}`: "unknown field",
		`{"users":[` + strings.Repeat(`"a",`, pushdapi.OnlineUsersMax) + `"a"]}`: "at most 1000"} {
		if status, got := callAPI(t, n, http.MethodPost, "/v1/online", body); status != http.StatusBadRequest || !strings.Contains(got, want) {
			t.Errorf("%.40s: %d %s", body, status, got)
		}
	}
}
