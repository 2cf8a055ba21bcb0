//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// presenceBackEnd keeps the fleet-wide event with the highest order for each user, as the manual advises.
type presenceBackEnd struct {
	mu     sync.Mutex
	latest map[string]presenceEvent
	seen   []string // node, type and user of all events
}

type presenceEvent struct {
	Type, User string
	Order      uint64
}

func (b *presenceBackEnd) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var body struct {
		Data struct {
			Node   string
			Events []presenceEvent
		}
	}
	_ = json.NewDecoder(r.Body).Decode(&body) // the test then waits in vain
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range body.Data.Events {
		if b.seen = append(b.seen, body.Data.Node+" "+e.Type+" "+e.User); e.Order > b.latest[e.User].Order {
			b.latest[e.User] = e
		}
	}
}

func (b *presenceBackEnd) await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testlan.Eventually(t, what, func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return ok()
	})
}

func TestUsersOnlineInTheFleet(t *testing.T) {
	back, secretFile := &presenceBackEnd{latest: map[string]presenceEvent{}}, filepath.Join(t.TempDir(), "secret")
	var url string
	f := startFleetOn(t, 3, func(n *node) {
		if url == "" {
			l, err := net.Listen("tcp", "10.77.0.1:0")
			if err = errors.Join(err, os.WriteFile(secretFile, []byte("whsec_"+strings.Repeat("abcd", 8)), 0o600)); err != nil {
				t.Fatal(err)
			}
			server := &http.Server{Handler: back}
			go server.Serve(l) // ends with the test
			t.Cleanup(func() { server.Close() })
			url = "http://" + l.Addr().String()
		}
		n.args = append(n.args, "--events-url", url, "--events-secret-file", secretFile, "--events-fleet")
	})
	n1, n2 := f.nodes[0], f.nodes[1]
	is := func(user int, state string) {
		t.Helper()
		back.await(t, userName(user)+" is "+state, func() bool { return back.latest[userName(user)].Type == "fleet.user."+state })
	}
	const both, single = 0, 1
	n1.connect(both, "")
	clients := []*stream{n2.connect(both, ""), n2.connect(single, "")}
	is(both, "online")
	is(single, "online")

	n1.upgrade()
	for _, c := range clients {
		c.Close()
	}
	is(single, "offline")
	back.await(t, "n2 has lost the other user", func() bool { return slices.Contains(back.seen, "n2 user.offline "+userName(both)) })
	is(both, "online")

	n1.proc.Kill()
	is(both, "offline")
}

func TestOnlineQueryOutlastsAFrozenOwner(t *testing.T) {
	f := startFleet(t, 3)
	user := userName(f.userOwnedByN2())
	f.open(2, claims{"sub": user}, "")
	api := backend.NewAPI("http://localhost", publish.Options{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", f.nodes[0].socket) }}})
	f.nodes[1].proc.Pause()
	defer f.nodes[1].proc.Resume()
	got, err := api.Online(t.Context(), user, "absent")
	if err != nil || !slices.Equal(got.Users, []string{user}) || !slices.Equal(got.UnansweredNodes, []string{"n2"}) {
		t.Errorf("got %+v, %v", got, err)
	}
}
