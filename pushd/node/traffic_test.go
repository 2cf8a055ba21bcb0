//go:build integration

package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestTrafficIsCountedByTokenGroupAndErrorCode(t *testing.T) {
	t.Parallel()
	n, b, set := startAPI(t)
	b.ask("shop", "POST", "/v1/send", `{"users":["shop:1","shop:2"],"data":1}`)
	b.ask("shop", "POST", "/v1/send", `{"user":"chat:1","data":1}`)
	b.ask("shop", "POST", "/v1/broadcast", `{"data":1}`)
	b.ask("all", "POST", "/v1/send", `{"group":"news","data":1}`)
	b.ask("all", "POST", "/v1/publish", `{"group":"news","data":1}`+"\n"+`{"group":"news"`+"\n"+`{"user":"u","data":1}`)
	b.ask("guessed", "POST", "/v1/send", `{}`)
	b.ask("", "POST", "/v1/send", `{}`)
	local := pushdapi.New(n.PrivateAddr(), pushdapi.Options{})
	defer local.Close()
	for range 3 { // from the second call on, the connection takes the fast path
		_, _ = local.Send(t.Context(), pushdapi.Send{Data: []byte("1")})
	}
	set(keeperapi.Token{Name: "all", Role: keeperapi.RolePublish})
	waitFor(t, "the token is revoked", func() bool {
		status, _ := b.ask("shop", "GET", "/v1/openapi.json", "")
		return status == 401
	})
	f := func(of, want string) {
		t.Helper()
		got := ""
		waitFor(t, of+": "+want, func() bool { // a refusal is counted after its response
			rows, err := local.Traffic(t.Context(), of)
			var all []string
			for _, r := range rows {
				all = append(all, strings.Join(strings.Fields(fmt.Sprintln(r.Name, r.Code, r.Total)), " "))
			}
			slices.Sort(all)
			if now := strings.Join(all, ", "); now != got {
				got = now
				t.Log(got, err)
			}
			return got == want
		})
	}
	f(pushdapi.TrafficTokens, "all 3, shop 2")
	f(pushdapi.TrafficUsers, "shop:1 1, shop:2 1, u 1")
	f(pushdapi.TrafficGroups, "news 2")
	f(pushdapi.TrafficRefusals, "(none) no_target 3, (none) token 1, (unknown) token 1, all bad_json 1, shop scope 2, shop token 1")
	wantMetrics(t, n, `pushd_api_messages_total{token="shop"} 2`, `pushd_api_refused_total{token="shop",code="token"} 1`)
	if _, err := local.Traffic(t.Context(), "colours"); err == nil {
		t.Error("an unknown kind is accepted")
	}
}
