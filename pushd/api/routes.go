package api

import (
	_ "embed"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

// described is the OpenAPI document.
//
//go:embed openapi.json
var described []byte

// route is an operation of the server API, with its path as in openapi.json.
type route struct {
	method, path string
	call         string // that a token must allow; "" for anybody
	serve        func(http.ResponseWriter, *http.Request, names)
}

// names are the parameters in a path; absent ones are "".
type names struct{ user, group, job, id string }

func (p *Server) routes() []route {
	send := func(all bool) func(http.ResponseWriter, *http.Request, names) {
		return func(w http.ResponseWriter, r *http.Request, _ names) { p.serveSend(w, r, all) }
	}
	return []route{
		{"POST", "/v1/send", keeperapi.CallSend, send(false)},
		{"POST", "/v1/broadcast", keeperapi.CallBroadcast, send(true)},
		{"POST", "/v1/publish", keeperapi.CallPublish, func(w http.ResponseWriter, r *http.Request, _ names) { p.servePublish(w, r) }},
		{"POST", "/v1/reports", keeperapi.CallSend, p.serveReport},
		{"GET", "/v1/openapi.json", "", func(w http.ResponseWriter, _ *http.Request, _ names) {
			w.Header()["Content-Type"] = asJSON
			_, _ = w.Write(described) // a failure means that the client is gone
		}},
		{"POST", "/v1/jobs", keeperapi.CallBroadcast, p.ofJobs(p.startJob)},
		{"GET", "/v1/jobs", keeperapi.CallBroadcast, p.ofJobs(p.listJobs)},
		{"GET", "/v1/jobs/{job}", keeperapi.CallBroadcast, p.ofJobs(p.showJob)},
		{"PATCH", "/v1/jobs/{job}", keeperapi.CallBroadcast, p.ofJobs(p.changeJob)},
		{"POST", "/v1/delete", keeperapi.CallDelete, p.ofEraser(p.deleteMessages)},
		{"POST", "/v1/erase", keeperapi.CallDelete, p.ofEraser(p.erase)},
		{"GET", "/v1/wipe", keeperapi.CallDelete, p.ofEraser(p.wiped)},
		{"POST", "/v1/online", keeperapi.CallUsers, p.serveOnline},
		{"GET", "/v1/dispatch", keeperapi.CallUsers, p.serveDispatch},
		{"GET", "/v1/inbox", keeperapi.CallUsers, func(w http.ResponseWriter, r *http.Request, _ names) { p.serveInbox(w, r) }},
		{"GET", "/v1/users/{user}", keeperapi.CallUsers, func(w http.ResponseWriter, r *http.Request, n names) { p.serveUser(w, r, n.user) }},
		{"GET", "/v1/messages/{id}", keeperapi.CallUsers, p.serveEvents},
		{"GET", "/v1/users/{user}/history", keeperapi.CallUsers, p.serveEvents},
		{"GET", "/v1/users/{user}/messages", keeperapi.CallUsers, func(w http.ResponseWriter, r *http.Request, n names) { p.serveHistory(w, r, n.user, false) }},
		{"DELETE", "/v1/users/{user}/sessions", keeperapi.CallKick, func(w http.ResponseWriter, r *http.Request, n names) {
			switch {
			case r.URL.Query().Has("bar"):
				p.serveBan(w, r, "ban", revocation.Ban(n.user), 0)
			case !isFromNode(r) && (r.URL.RawQuery != "" || r.ContentLength > 0): // a mistyped ban must not pass for a kick
				refuse(w, http.StatusBadRequest, "bad_field", "this call takes no body, and only the parameter bar, as in ?bar=1h")
			default:
				p.serveKick(w, r, n.user)
			}
		}},
		{"DELETE", "/v1/users/{user}/logins/{id}", keeperapi.CallKick, p.serveEndLogin},
		{"DELETE", "/v1/users/{user}/tokens", keeperapi.CallKick, p.revokeTokens},
		{"PUT", "/v1/users/{user}/tokens", keeperapi.CallKick, p.restoreTokens},
		{"GET", "/v1/users/{user}/groups", keeperapi.CallUsers, func(w http.ResponseWriter, r *http.Request, n names) { p.serveFollows(w, r, n.user) }},
		{"POST", "/v1/users/{user}/groups", keeperapi.CallGroups, p.followAll},
		{"PUT", "/v1/users/{user}/groups/{group}", keeperapi.CallGroups, func(w http.ResponseWriter, r *http.Request, n names) { p.follow(w, r, n.user, []string{n.group}, true) }},
		{"DELETE", "/v1/users/{user}/groups/{group}", keeperapi.CallGroups, func(w http.ResponseWriter, r *http.Request, n names) {
			p.follow(w, r, n.user, []string{n.group}, false)
		}},
		{"GET", "/v1/groups/{group}/messages", keeperapi.CallGroups, func(w http.ResponseWriter, r *http.Request, n names) { p.serveHistory(w, r, n.group, true) }},
		{"GET", "/v1/groups", keeperapi.CallGroups, p.serveGroups},
		{"GET", "/v1/groups/{group}/policy", keeperapi.CallGroups, p.servePolicy},
		{"GET", "/v1/groups/{group}/last", keeperapi.CallGroups, p.serveLast},
		{"GET", "/v1/groups/{group}/members", keeperapi.CallGroups, func(w http.ResponseWriter, r *http.Request, n names) { p.serveMembers(w, r, n.group) }},
		{"PUT", "/v1/groups/{group}/members/{user}", keeperapi.CallGroups, p.addMember},
		{"DELETE", "/v1/groups/{group}/members/{user}", keeperapi.CallGroups, p.removeMember},
		{"DELETE", "/v1/groups/{group}/removals/{user}", keeperapi.CallGroups, p.liftRemoval},
	}
}

// Handle adds the server API to a mux. On its paths every other method is
// answered with 405.
func (p *Server) Handle(mux *http.ServeMux) {
	under := map[string][]route{}
	for _, r := range p.routes() {
		fixed, _, _ := strings.Cut(r.path, "{")
		under[fixed] = append(under[fixed], r)
	}
	for path, routes := range under {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			serveOne(w, r, routes)
			countRefusal(r.Context(), w)
		})
	}
}

// serveOne serves the route that matches a request. It splits the path itself, because a ServeMux pattern does not
// match a name with an encoded slash.
func serveOne(w http.ResponseWriter, r *http.Request, routes []route) {
	var others []string
	for i := range routes {
		names, ok := routes[i].match(r.URL)
		switch {
		case !ok:
		case r.Method == routes[i].method || r.Method == http.MethodHead && routes[i].method == http.MethodGet:
			routes[i].allowed(w, r, names)
			return
		default:
			others = append(others, routes[i].method)
		}
	}
	if len(others) == 0 {
		refuse(w, http.StatusNotFound, "not_found", "unknown endpoint; GET /v1/openapi.json lists all endpoints. Names in paths must be percent-encoded")
		return
	}
	w.Header().Set("Allow", strings.Join(others, ", "))
	refuse(w, http.StatusMethodNotAllowed, "method", r.Method+" is not allowed here; use "+strings.Join(others, " or "))
}

// match reads the names in a path.
func (t *route) match(u *url.URL) (n names, ok bool) {
	if !strings.Contains(t.path, "{") {
		return n, u.Path == t.path
	}
	want, path := strings.Split(t.path, "/"), strings.Split(u.EscapedPath(), "/")
	if len(want) != len(path) {
		return n, false
	}
	for i, part := range path {
		name, err := url.PathUnescape(part)
		switch {
		case err != nil:
			return n, false
		case want[i] == "{job}":
			n.job = name
		case want[i] == "{id}" && name != "":
			n.id = name
		case want[i] == "{group}":
			n.group = name
		case want[i] == "{user}" && (name != "" || n.group != ""):
			n.user = name
		case want[i] != part:
			return n, false
		}
	}
	return n, true
}

// allowed serves a request if its token may use the route and the names in the path.
func (t *route) allowed(w http.ResponseWriter, r *http.Request, n names) {
	ofGroup, ofUser := strings.Contains(t.path, "{group}"), strings.Contains(t.path, "{user}")
	if ofGroup && (!push.GoodName(n.group, push.GroupIDMax) || ofUser && !push.GoodName(n.user, push.UserIDMax)) {
		refuse(w, http.StatusBadRequest, "bad_field", fmt.Sprintf("group and user names must have 1 to %d bytes of UTF-8 without control characters", push.GroupIDMax))
		return
	}
	if ofUser && t.method != http.MethodGet && len(n.user) > push.UserIDMax {
		refuse(w, http.StatusBadRequest, "bad_field", fmt.Sprintf("a user name must have at most %d bytes", push.UserIDMax))
		return
	}
	for _, name := range []string{n.group, n.user} {
		if push.LooksLikePattern(name) {
			refuse(w, http.StatusBadRequest, "bad_field", fmt.Sprintf("%.60q %s", name, push.NoPattern))
			return
		}
	}
	if name := targetIn(r.URL); name != "" && t.call == keeperapi.CallBroadcast && t.method == http.MethodPost {
		refuse(w, http.StatusBadRequest, "bad_target", "the query has "+name+", but the target must be in the request body: move it there")
		return
	}
	grant := access.From(r.Context())
	var err error
	if t.call != "" {
		err = grant.NeedCall(t.call)
	}
	if err == nil && (strings.HasSuffix(t.path, "/messages") || strings.HasSuffix(t.path, "/last")) { // payloads are not for the role read
		err = grant.NeedRole(keeperapi.RolePublish)
	}
	if err == nil && ofGroup {
		err = grant.NeedGroup(n.group)
	}
	if err == nil && ofUser {
		err = grant.NeedUser(n.user)
	}
	if err != nil {
		access.Refuse(w, err)
		return
	}
	t.serve(w, r, n)
}

// targetIn returns a parameter of the query that is named like a target, or "".
func targetIn(u *url.URL) string {
	if u.RawQuery == "" {
		return ""
	}
	for name := range u.Query() {
		if isTarget(name) {
			return name
		}
	}
	return ""
}

// isTarget ignores case, as encoding/json does.
func isTarget(name string) bool {
	return slices.ContainsFunc([]string{"user", "users", "group", "groups", "app"}, func(field string) bool { return strings.EqualFold(name, field) })
}
