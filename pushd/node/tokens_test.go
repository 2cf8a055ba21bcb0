//go:build integration

package node_test

import (
	"cmp"
	"io"
	"net/http"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// TestTokensOutliveKeepers: a node takes the keepers' tokens, goes on with them
// when all keepers are dead, after a restart too, and ends one that is revoked
// together with its streams.
func TestTokensOutliveKeepers(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	admin := keeperapi.NewClient([]string{keepers.Configs[0].Socket}, keeperapi.ClientOptions{})
	defer admin.Close()
	change := func(s keeperapi.TokenSet) {
		t.Helper()
		s.Hash = keeperapi.HashToken(s.Name)
		if s.Remove {
			s.Hash = ""
		}
		if _, err := admin.SetToken(t.Context(), keeperapi.TokenRequest{TokenSet: s}); err != nil {
			t.Fatal(err)
		}
	}
	var b *back
	status := func(token string) int {
		status, _ := b.ask(token, "GET", "/v1/users/ann", "")
		return status
	}
	dir := t.TempDir()
	start := func() *testnode.Node {
		n := testnode.Start(t, func(c *testnode.Config) {
			c.StateDir, c.Keeper.Addresses, c.API.Listen = dir, []string{keepers.Configs[0].Socket}, "127.0.0.1:0"
		})
		b = &back{t: t, url: "http://" + n.APIAddr()}
		t.Cleanup(b.client.CloseIdleConnections)
		return n
	}
	n := start()
	change(keeperapi.TokenSet{Name: "shop", Role: keeperapi.RolePublish})
	change(keeperapi.TokenSet{Name: "eye", Role: keeperapi.RoleRead})
	waitFor(t, "the node knows the tokens", func() bool { return status("shop") == 200 && status("eye") == 200 })
	waitFor(t, "the keepers know when a token was used", func() bool {
		all, err := admin.Tokens(t.Context(), keeperapi.Read{})
		return err == nil && len(all) == 2 && cmp.Or(all[0].Used, all[1].Used) != nil
	})

	keepers.Stop(0)
	if got := status("shop"); got != 200 {
		t.Errorf("with all keepers dead: %d", got)
	}
	n.Stop()
	start()
	if got := status("shop"); got != 200 {
		t.Errorf("after a restart with all keepers dead: %d", got)
	}
	if got := status("nobody"); got != 401 {
		t.Errorf("an unknown token: %d", got)
	}

	r, err := http.NewRequestWithContext(t.Context(), "GET", b.url+"/v1/trace?user=ann", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer eye")
	trace, err := b.client.Do(r)
	if err != nil || trace.StatusCode != 200 {
		t.Fatal(trace, err)
	}
	defer trace.Body.Close()
	keepers.Run(0)
	waitFor(t, "the keepers lead", func() bool { return keepers.Member(0).Leads() })
	change(keeperapi.TokenSet{Name: "eye", Remove: true})
	_, _ = io.ReadAll(trace.Body) // ends
	if eye, shop := status("eye"), status("shop"); eye != 401 || shop != 200 {
		t.Errorf("after eye was revoked: eye %d, shop %d", eye, shop)
	}
}
