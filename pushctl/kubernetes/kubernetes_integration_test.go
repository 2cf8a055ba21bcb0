//go:build integration

package kubernetes

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
)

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

func eventually(t *testing.T, f func(context.Context) error) {
	t.Helper()
	if err := retry(t.Context(), 2*time.Minute, f); err != nil {
		t.Fatal(err)
	}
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
