package api

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// shared is a fleet in which every connection, group and subscription mixes two applications.
type shared struct {
	records
	*brokertest.Sessions
}

func (shared) Follows(string) []string { return []string{"chat:lobby", "shop:news"} }
func (s shared) Follow(context.Context, string, []string, bool) ([]string, error) {
	return s.Follows(""), nil
}
func (s shared) Following(context.Context, string) ([]string, error) { return s.Follows(""), nil }
func (shared) Prepare(_, _ []string, _ func()) bool                  { return false }
func (shared) Look(_ context.Context, a store.Ask) (*store.Batch, error) {
	return &store.Batch{More: a.To == "lagging"}, nil
}
func (shared) Survey(context.Context, string, int) (*pushdapi.Inboxes, error) {
	return &pushdapi.Inboxes{}, nil
}
func (shared) Members(context.Context, string) (map[string]int, error) {
	return map[string]int{"chat:bob": 1, "shop:ann": 1, "shop:cy": 1}, nil
}
func (s shared) Describe(push.Handle) (pushdapi.UserConn, error) {
	return pushdapi.UserConn{ConnRow: pushdapi.ConnRow{User: "chat:bob"}, Groups: s.Follows("")}, nil
}

// bearers returns a function that calls the API with the token of a name. The tokens are the four
// roles, a token for each kind of call, and tokens that are limited to names.
func bearers(t *testing.T) (*rig, []string, func(token, call, body string) (int, string)) {
	r := newRig(t)
	r.withJobs()
	s := shared{r.Inbox.(records), r.FakeSessions}
	r.Inbox, r.Sessions, r.Apps = s, s, apps.New(r.Registry, []string{"shop", "chat"})
	if _, err := r.Router.Login("shop:ann", push.MakeHandle(0, 0, 9, 1), 0, nil); err != nil {
		t.Fatal(err)
	}
	var tokens []keeperapi.Token
	var names []string
	add := func(name string, role keeperapi.Role, rights keeperapi.Rights) {
		tokens, names = append(tokens, keeperapi.Token{Name: name, Role: role, Rights: rights, Hash: keeperapi.HashToken(name)}), append(names, name)
	}
	for _, role := range []keeperapi.Role{keeperapi.RoleRead, keeperapi.RolePublish, keeperapi.RoleOperate, keeperapi.RoleAdmin} {
		add(string(role), role, keeperapi.Rights{})
	}
	for _, call := range keeperapi.Calls() {
		add("only-"+call, keeperapi.RolePublish, keeperapi.Rights{Only: []string{call}})
	}
	shop, chat := []string{"shop:*"}, []string{"chat:*"}
	add("shop", keeperapi.RolePublish, keeperapi.Rights{Users: shop, Groups: shop})
	add("chat", keeperapi.RolePublish, keeperapi.Rights{Users: chat, Groups: chat})
	add("shop-users", keeperapi.RolePublish, keeperapi.Rights{Users: shop})
	add("shop-groups", keeperapi.RolePublish, keeperapi.Rights{Groups: shop})
	book := access.NewBook(filepath.Join(t.TempDir(), "tokens"), slog.New(slog.DiscardHandler))
	book.Replace(tokens)
	mux := http.NewServeMux()
	r.api.Handle(mux)
	server := httptest.NewServer(book.Bearers(mux))
	t.Cleanup(server.Close)
	return r, names, func(token, call, body string) (int, string) {
		method, path, _ := strings.Cut(call, " ")
		request, _ := http.NewRequest(method, server.URL+path, strings.NewReader(body))
		request.Header.Set("Authorization", "bearer "+token)
		response, err := server.Client().Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return response.StatusCode, string(text)
	}
}

// TestRightsOfEveryRoute calls every route with every token. A route without a row fails.
func TestRightsOfEveryRoute(t *testing.T) {
	const limited = " shop chat shop-users shop-groups"
	// The tokens that are allowed, beside publish, operate and admin, which always are.
	table := []struct{ route, query, body, allowed string }{
		{"POST /v1/send", "", `{"user":"shop:ann","data":1}`, "only-send shop shop-users"},
		{"POST /v1/send", "", `{"users":["shop:ann","chat:bob"],"data":1}`, "only-send"},
		{"POST /v1/send", "", `{"group":"shop:news","data":1}`, "only-send shop shop-groups"},
		{"POST /v1/broadcast", "", `{"data":1}`, "only-broadcast"},
		{"POST /v1/send", "", `{"groups":["shop:news","shop:sale"],"data":1}`, "only-send shop shop-groups"},
		{"POST /v1/send", "", `{"groups":["shop:news","chat:lobby"],"data":1}`, "only-send"},
		{"POST /v1/broadcast", "", `{"group":"shop:news","data":1}`, "only-broadcast shop shop-groups"},
		{"POST /v1/publish", "", `{"user":"shop:ann","data":1}` + "\n", "only-publish shop shop-users"},
		{"GET /v1/openapi.json", "", "", "read only-send only-broadcast only-publish only-users only-kick only-groups only-delete" + limited},
		{"POST /v1/jobs", "", `{"rate":1,"data":1}`, "only-broadcast"},
		{"POST /v1/jobs", "", `{"rate":1,"data":1,"users":["shop:ann"]}`, "only-broadcast shop shop-users"},
		{"POST /v1/jobs", "", `{"rate":1,"data":1,"app":"shop"}`, "only-broadcast shop shop-users"},
		{"POST /v1/jobs", "", `{"rate":1,"data":1,"group":"shop:news"}`, "only-broadcast shop"},
		{"GET /v1/jobs", "", "", "only-broadcast" + limited},
		{"GET /v1/jobs/{job}", "", "", "only-broadcast shop"},
		{"PATCH /v1/jobs/{job}", "", `{"rate":2}`, "only-broadcast shop"},
		{"POST /v1/reports", "?user=shop:ann", `{"stage":"token","reason":"error"}`, "only-send shop shop-users"},
		{"POST /v1/reports", "", `{"stage":"token","reason":"error"}`, "only-send" + limited},
		{"POST /v1/online", "", `{"users":["shop:ann"]}`, "read only-users shop shop-users"},
		{"GET /v1/dispatch", "?user=shop:ann", "", "read only-users shop shop-users"},
		{"POST /v1/delete", "", `{"user":"shop:ann","id":"m"}`, "only-delete shop shop-users"},
		{"POST /v1/delete", "", `{"group":"shop:news","all":true}`, "only-delete shop shop-groups"},
		{"POST /v1/delete", "", `{"prefix":"shop:eu:","all":true}`, "only-delete shop"},
		{"POST /v1/delete", "", `{"prefix":"shop","all":true}`, "only-delete"},
		{"POST /v1/erase", "", `{"users":["shop:ann","shop:cy"]}`, "only-delete shop shop-users"},
		{"POST /v1/erase", "", `{"users":["shop:ann","chat:bob"]}`, "only-delete"},
		{"GET /v1/wipe", "", "", "only-delete" + limited},
		{"GET /v1/inbox", "", "", "read only-users"},
		{"GET /v1/users/{user}", "", "", "read only-users shop shop-users"},
		{"GET /v1/users/{user}/history", "", "", "read only-users shop shop-users"},
		{"GET /v1/messages/{id}", "", "", "read only-users" + limited},
		{"GET /v1/messages/{id}", "?user=shop:ann", "", "read only-users shop shop-users"},
		{"GET /v1/users/{user}/messages", "", "", "only-users shop shop-users"},
		{"DELETE /v1/users/{user}/sessions", "", "", "only-kick shop shop-users"},
		{"DELETE /v1/users/{user}/logins/{id}", "?bar=1h", "", "only-kick shop shop-users"},
		{"DELETE /v1/users/{user}/tokens", "", "", "only-kick shop shop-users"},
		{"PUT /v1/users/{user}/tokens", "", "", "only-kick shop shop-users"},
		{"DELETE /v1/groups/{group}/removals/{user}", "", "", "only-groups shop"},
		{"POST /v1/users/{user}/groups", "", `{"groups":["shop:news"]}`, "only-groups shop"},
		{"POST /v1/users/{user}/groups", "", `{"groups":["shop:news","chat:lobby"]}`, "only-groups"},
		{"GET /v1/users/{user}/groups", "", "", "read only-users shop shop-users"},
		{"PUT /v1/users/{user}/groups/{group}", "", "", "only-groups shop"},
		{"DELETE /v1/users/{user}/groups/{group}", "", "", "only-groups shop"},
		{"GET /v1/groups/{group}/messages", "", "", "only-groups shop shop-groups"},
		{"GET /v1/groups", "", "", "only-groups shop shop-groups shop-users chat"},
		{"GET /v1/groups/{group}/policy", "", "", "only-groups shop shop-groups"},
		{"GET /v1/groups/{group}/last", "", "", "only-groups shop shop-groups"},
		{"GET /v1/groups/{group}/members", "", "", "only-groups shop shop-groups"},
		{"PUT /v1/groups/{group}/members/{user}", "", "", "only-groups shop"},
		{"DELETE /v1/groups/{group}/members/{user}", "", "", "only-groups shop"},
	}
	r, tokens, ask := bearers(t)
	if _, err := r.Registry.Set("jobs.max", "256", "test", ""); err != nil {
		t.Fatal(err)
	}
	if status, text := ask("shop", "POST /v1/jobs", `{"id":"sale","rate":1,"data":1,"app":"shop"}`); status != 200 {
		t.Fatal(text)
	}
	listed := map[string]bool{}
	for _, row := range table {
		listed[row.route] = true
		call := strings.NewReplacer("{user}", "shop:ann", "{group}", "shop:news", "{job}", "sale", "{id}", "order-9").Replace(row.route) + row.query
		if status, _ := ask("unknown", call, row.body); status != 401 {
			t.Errorf("%s with an unknown token: %d", call, status)
		}
		for _, token := range tokens {
			status, text := ask(token, call, row.body)
			allowed := status == 200 && !strings.Contains(text, `"code":"scope"`) || strings.Contains(text, `"code":"no_dispatch"`)
			refused := status == 403 || strings.Contains(text, `"code":"scope"`) || strings.Contains(text, "no such job")
			if want := slices.Contains(strings.Fields("publish operate admin "+row.allowed), token); want && !allowed || !want && !refused {
				t.Errorf("%s %s with token %s: %d %.200s; want allowed: %v", call, row.body, token, status, text, want)
			}
		}
	}
	for _, route := range r.api.routes() {
		if !listed[route.method+" "+route.path] {
			t.Errorf("%s %s has no row in the table of rights", route.method, route.path)
		}
	}
}

func TestTokenSeesNoNamesOfOtherApplications(t *testing.T) {
	r, _, ask := bearers(t)
	for _, group := range []string{"chat:lobby", "shop:open"} {
		if _, err := r.Router.GroupJoin(group, 0); err != nil {
			t.Fatal(err)
		}
	}
	f := func(token, call, body, want string) {
		t.Helper()
		if _, text := ask(token, call, body); strings.Contains(text, "chat:") || !strings.Contains(text, want) {
			t.Errorf("%s with token %s: %s, want %s", call, token, text, want)
		}
	}
	for _, token := range []string{"shop", "shop-users"} {
		f(token, "GET /v1/users/shop:ann", "", `"groups":["shop:news"]`)
		f(token, "GET /v1/users/shop:ann/groups", "", `["shop:news"]`)
	}
	ask("admin", "POST /v1/send", `{"users":["chat:bob","shop:cy"],"id":"m","data":1}`)
	ask("admin", "POST /v1/send", `{"group":"chat:lobby","id":"m","data":1}`)
	ask("shop", "POST /v1/send", `{"group":"shop:news","id":"m","data":1}`)
	f("shop", "GET /v1/messages/m", "", `"event":"published","id":"m","user":"shop:cy","class":"normal"`)
	f("shop", "GET /v1/messages/m", "", `"group":"shop:news","token":"shop"`)
	f("shop", "PUT /v1/users/shop:ann/groups/shop:news", "", `["shop:news"]`)
	f("shop", "GET /v1/groups", "", `{"groups":[{"group":"shop:open"`)
	f("shop", "GET /v1/groups/shop:news/members?n=1", "", `[{"user":"shop:ann","connections":1}],"more":true`)
	f("shop-groups", "GET /v1/groups/shop:news/members?after=shop:ann", "", `[{"user":"shop:cy","connections":1}]}`)
	f("shop", "POST /v1/jobs", `{"rate":1,"data":1,"group":"shop:news"}`, `"users":2,"skipped":1`)
	f("shop", "POST /v1/jobs", `{"rate":1,"data":1,"app":"unknown"}`, `"code":"scope"`)
}

func TestBlankTargetReachesNobody(t *testing.T) {
	r, _, ask := bearers(t)
	f := func(call, fields string, want int) {
		t.Helper()
		if strings.Contains(call, "jobs") {
			fields += `,"rate":1`
		}
		if status, text := ask("publish", call, `{"data":1`+fields+`}`); status != want {
			t.Errorf("%s %s: %d %s", call, fields, status, text)
		}
	}
	for _, call := range []string{"POST /v1/send", "POST /v1/broadcast", "POST /v1/jobs"} {
		for _, fields := range []string{`"group":null`, `"group":""`, `"user":null`, `"user":""`, `"users":null`, `"Group":null`, `"USERS":null`, `"App":""`, `"room":"a"`} {
			f(call, ","+fields, 400)
		}
		f(call+"?group=news", "", 400)
	}
	f("POST /v1/broadcast", `,"users":[]`, 400)
	if got := r.FakeLoops.Seen(); len(got) > 0 {
		t.Errorf("delivered %v", got)
	}
	f("POST /v1/broadcast", `,"user":null,"users":null,"group":"news"`, 200) // as generated clients write it
	f("POST /v1/jobs", `,"user":null,"group":"news"`, 200)
}

func TestHistoryFromALaggingReplicaIsRefused(t *testing.T) {
	_, _, ask := bearers(t)
	if status, text := ask("publish", "GET /v1/users/lagging/messages?after=7", ""); status != 503 || !strings.Contains(text, `"store"`) {
		t.Errorf("%d %s", status, text)
	}
}

func TestOpenAPIIntegersAreInt64(t *testing.T) {
	if all, wide := strings.Count(string(described), `"integer"`), strings.Count(string(described), `"integer", "format": "int64"`); all != wide {
		t.Errorf("%d integers have no format; generated clients give them 32 bits", all-wide)
	}
}
