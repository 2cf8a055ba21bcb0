package kubernetes

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
)

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// fakeCluster serves the scale of the StatefulSet "keeper".
func fakeCluster(t *testing.T, replicas *atomic.Int64) cluster {
	return serveCluster(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer account" || r.URL.Path != "/apis/apps/v1/namespaces/push/statefulsets/keeper/scale" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		fmt.Fprintf(w, `{"kind":"Scale","spec":{"replicas":%d},"status":{"replicas":1}}`, replicas.Load())
	})
}

func serveCluster(t *testing.T, handler http.HandlerFunc) cluster {
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	dir := t.TempDir()
	write(t, dir, "token", "account\n")
	write(t, dir, "namespace", "push")
	write(t, dir, "ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	return cluster{server.Listener.Addr().String(), dir}
}

func eventually(t *testing.T, f func(context.Context) error) {
	t.Helper()
	if err := retry(t.Context(), 2*time.Minute, f); err != nil {
		t.Fatal(err)
	}
}

func TestDropped(t *testing.T) {
	f := func(replicas int, pod string, want bool) {
		t.Helper()
		if got := (statefulSet{"a-keeper", replicas}).dropped(pod); got != want {
			t.Errorf("%s of %d: dropped is %v", pod, replicas, got)
		}
	}
	f(3, "a-keeper-2", false)
	f(3, "a-keeper-3", true)
	f(3, "a-keeper-10", true)
	f(0, "a-keeper-1", false)
	f(3, "b-keeper-4", false)
	f(3, "a-keeper-x-4", false)
	f(3, "4", false)
}

func TestScaleDownRemovesKeepers(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 4, func(i int, c *testkeeper.Config) { c.Store.ID = fmt.Sprint("keeper-", i) })
	var replicas atomic.Int64
	r := reconciler{keeper: keepers.Client(), cluster: fakeCluster(t, &replicas), keepers: "keeper", log: slog.New(slog.DiscardHandler)}
	members := func() []keeperapi.Member { return keepers.Member(keepers.Leader()).Status().Members }
	// f scales the StatefulSet, runs an action, and checks the number of members.
	f := func(scale int64, action func(context.Context) error, want int) {
		t.Helper()
		replicas.Store(scale)
		eventually(t, action)
		if got := members(); len(got) != want {
			t.Fatalf("at a scale of %d the members are %v, want %d", scale, got, want)
		}
	}
	sidecar := func(ctx context.Context) error { return r.removeKeepers(ctx, members()) }
	hook := func(pod string) func(context.Context) error {
		return func(ctx context.Context) error { return leave(ctx, r.keeper, r.cluster, "keeper", pod) }
	}
	f(4, hook("keeper-3"), 4)
	f(4, sidecar, 4)
	f(0, hook("keeper-3"), 4)
	f(0, sidecar, 4)
	keepers.Stop(3) // without its hook, as when its machine has failed
	f(3, sidecar, 3)
	f(3, hook("keeper-3"), 3)
	eventually(t, func(ctx context.Context) error { return r.keeper.Transfer(ctx, "keeper-2") })
	f(2, hook("keeper-2"), 2)

	r.keepers = "other"
	if err := sidecar(t.Context()); err == nil || !strings.Contains(err.Error(), "403") || len(members()) != 2 {
		t.Errorf("after a refusal by Kubernetes: %v, members %v", err, members())
	}
}

func TestTokensFromFiles(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	socket := keeperapi.NewClient([]string{keepers.Configs[0].Socket}, keeperapi.ClientOptions{})
	defer socket.Close()
	var log strings.Builder
	r := reconciler{keeper: socket, tokens: t.TempDir(), log: slog.New(slog.NewTextHandler(&log, nil))}
	f := func(want ...keeperapi.Role) {
		t.Helper()
		eventually(t, r.addTokens)
		tokens, err := socket.Tokens(t.Context(), keeperapi.Read{})
		var roles []keeperapi.Role
		for _, token := range tokens {
			roles = append(roles, token.Role)
		}
		if err != nil || !slices.Equal(roles, want) {
			t.Fatalf("the tokens are %v, %v; want the roles %v", tokens, err, want)
		}
	}
	secret := strings.Repeat("s3cret", 6)
	write(t, r.tokens, "nodes", secret+"\n")
	write(t, r.tokens, "metrics", secret+"m")
	f(keeperapi.RoleRead, keeperapi.RoleOperate)
	f(keeperapi.RoleRead, keeperapi.RoleOperate)
	write(t, r.tokens, "nodes", secret+"2")
	f(keeperapi.RoleRead, keeperapi.RoleOperate, keeperapi.RoleOperate)

	write(t, r.tokens, "admin", "s3cret")
	err := r.addTokens(t.Context())
	if err == nil || !strings.Contains(err.Error(), "at least 32") || strings.Contains(log.String()+err.Error(), "s3cret") {
		t.Errorf("a short token: %v\n%s", err, log.String())
	}
}

func TestFoundFleet(t *testing.T) {
	f := func(s pushdapi.Stats, want bool) {
		t.Helper()
		if err := foundFleet(&s); (err == nil) != want {
			t.Errorf("%+v, %+v: %v", s.Follow, s.Links, err)
		}
	}
	f(pushdapi.Stats{}, false)
	f(pushdapi.Stats{Follow: pushdapi.Follow{Connected: true}}, true)
	f(pushdapi.Stats{Links: []pushdapi.Link{{}, {Silent: true, Received: 1}}}, false)
	f(pushdapi.Stats{Links: []pushdapi.Link{{Silent: true}, {Received: 1}}}, true)
}

func TestStoreCanSpare(t *testing.T) {
	// f describes node a. Running lists the nodes with a replica, and inSync the replicas that keep up.
	f := func(running, inSync, want string) {
		t.Helper()
		s := pushdapi.Stats{Node: "a", Inbox: &pushdapi.Inbox{}}
		for node := range strings.FieldsSeq(running) {
			s.Inbox.Stores = append(s.Inbox.Stores, pushdapi.Store{Node: node})
		}
		if strings.Contains(running, "a") {
			s.StoreDisk = &pushdapi.StoreDisk{}
		}
		if inSync != "" {
			s.Inbox.State = &pushdapi.StoreState{}
			for _, node := range []string{"a", "b", "c"} {
				s.Inbox.State.Replicas = append(s.Inbox.State.Replicas, pushdapi.ReplicaState{Node: node, InSync: strings.Contains(inSync, node)})
			}
		}
		if got := fmt.Sprint(storeCanSpare(&s)); !strings.Contains(got, want) {
			t.Errorf("running %q, in sync %q: %s, want %s", running, inSync, got, want)
		}
	}
	f("a b c", "a b c", "<nil>")
	f("a b c", "b c", "<nil>")
	f("a b c", "a b", "on c is not in sync")
	f("a b", "a b", "on c is not in sync")
	f("a b c", "", "no leader")
	f("a", "", "<nil>")
	f("b c", "b", "<nil>")
}

func TestRetryReportsTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause, calls := errors.New("cause"), 0
		err := retry(t.Context(), time.Minute, func(ctx context.Context) error {
			if calls++; calls == 1 {
				return cause
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.Is(err, cause) {
			t.Error(err)
		}
	})
}

func TestRolloutWaitsForAnUnreadyKeeper(t *testing.T) {
	// In f, a letter is a voter: healthy (h), down (d) or unknown (?). The last one stops, and all recover at 5 min.
	f := func(before string, hold, want time.Duration, ok bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := holdKeeper(t.Context(), 30*time.Second, hold, func(context.Context) error {
				var members []keeperapi.Member
				for i, state := range before {
					members = append(members, keeperapi.Member{ID: fmt.Sprint(i), Voter: true, Known: state != '?', OK: state == 'h' || time.Since(began) >= 5*time.Minute})
				}
				return keepersCanSpare(members, fmt.Sprint(len(before)-1))
			})
			if got := time.Since(began); got != want || (err == nil) != ok {
				t.Errorf("%s: %v after %s", before, err, got)
			}
		})
	}
	f("hhh", time.Hour, 0, true)
	f("hhd", time.Hour, 0, true)
	f("dhh", time.Hour, 5*time.Minute, true)
	f("dhh", time.Minute, time.Minute, false)
	f("dhh", 0, 0, true)
	f("dhhhh", time.Hour, 0, true)
	f("ddhhh", time.Hour, 5*time.Minute, true)
	f("hh", time.Hour, 0, true)
	f("???", time.Hour, 30*time.Second, false)
}
