package api

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

func TestGroupsAPI(t *testing.T) {
	r := newRig(t, "orders.max", "2")
	f := func(method, path string, status int, want string) {
		t.Helper()
		if code, got := r.call(method, path, ""); code != status || !strings.HasPrefix(got, want) {
			t.Errorf("%s %s: %d %s, want %d %s", method, path, code, got, status, want)
		}
	}
	f("PUT", "/v1/groups/g/members/ann", 200, `{"connections":1}`) // of the other loop's it is said that it is gone
	f("PUT", "/v1/groups/full/members/ann", 200, `{"connections":0,"refused":"too many groups"}`)
	f("DELETE", "/v1/groups/full/members/ann", 200, `{"connections":0}`)
	f("PUT", "/v1/groups/a%2Fb/members/%C3%A9%2F", 200, `{"connections":0}`)
	if got := r.Router.Revocations.Groups("é/"); !slices.Equal(got, []string{"a/b"}) {
		t.Errorf("é/ is to be in %q, want a/b", got)
	}
	f("PUT", "/v1/groups/h/members/ann", 503, `{"code":"memory","error":"the node `)
	f("PUT", "/v1/groups/g/members/ann", 200, `{"connections":1}`)    // said before
	f("DELETE", "/v1/users/bob/sessions?bar=1m", 200, `{"kicked":1}`) // bans have their own quota

	const some = `{"group":"g","count":3,"connections":4,"members":[`
	f("GET", "/v1/groups/g/members", 200, some+`{"user":"ann","connections":2},{"user":"bob","connections":1},{"user":"carl","connections":1}]}`)
	f("GET", "/v1/groups/g/members?n=1&after=ann", 200, some+`{"user":"bob","connections":1}],"more":true}`)
	f("GET", "/v1/groups/g/members?n=0", 200, some+`],"more":true}`)
	f("GET", "/v1/groups/nobody/members", 200, `{"group":"nobody","count":0,"connections":0,"members":[]}`)

	f("GET", "/v1/groups/g/members?n=-1", 400, `{"code":"bad_field"`)
	f("PUT", "/v1/groups/%00/members/ann", 400, `{"code":"bad_field"`)
	f("PUT", "/v1/groups/g/members/", 400, `{"code":"bad_field"`)
	f("POST", "/v1/groups/g/members/ann", 405, `{"code":"method"`)
	f("PUT", "/v1/groups/g/members", 405, `{"code":"method"`)
	for _, path := range []string{"/v1/groups/", "/v1/groups/g", "/v1/groups/g/members/a/b", "/v1/groups/g/users"} {
		f("GET", path, 404, `{"code":"not_found"`)
	}
}

func TestBar(t *testing.T) {
	r := newRig(t)
	f := func(query string, status int, want string, barred bool) {
		t.Helper()
		if code, got := r.call("DELETE", "/v1/users/bob/sessions"+query, ""); code != status || !strings.HasPrefix(got, want) {
			t.Errorf("%s: %d %s, want %d %s", query, code, got, status, want)
		}
		if got := r.Router.Revocations.BarredFor("bob") > 0; got != barred {
			t.Errorf("%s: barred %v, want %v", query, got, barred)
		}
		if _, got := r.call("GET", "/v1/users/bob", ""); strings.Contains(got, `"barred_seconds":`) != barred {
			t.Errorf("%s: the user is shown as %s", query, got)
		}
	}
	f("", 200, `{"kicked":1}`, false)
	f("?bar=", 400, `{"code":"bad_field"`, false)
	f("?ban=1h", 400, `{"code":"bad_field"`, false)
	f("?bar=3651d", 400, `{"code":"bad_field"`, false)
	f("?bar=87601h", 400, `{"code":"bad_field"`, false)
	f("?bar=10m", 200, `{"kicked":1}`, true)
	f("?bar=60", 200, `{"kicked":1}`, true)
	f("?bar=0", 200, `{"kicked":1}`, false)
}

func TestEndLogin(t *testing.T) {
	r := newRig(t)
	f := func(query string, status int, want string, ended bool) {
		t.Helper()
		if code, got := r.call("DELETE", "/v1/users/bob/logins/a%2Fb"+query, ""); code != status || !strings.HasPrefix(got, want) {
			t.Errorf("%s: %d %s, want %d %s", query, code, got, status, want)
		}
		record := r.Router.Revocations
		_ = record.Give(new(revocation.Erasure("bob")), 0) // a ban outlasts an erasure
		refuses := func(user, sid string) bool { return record.Check(user, push.LoginOf(sid), math.MaxInt64) != nil }
		if got := refuses("bob", "a/b"); got != ended {
			t.Errorf("%s: ended %v, want %v", query, got, ended)
		}
		if refuses("bob", "other") || refuses("ann", "a/b") {
			t.Errorf("%s: the ban covers another login", query)
		}
	}
	f("", 400, `{"code":"bad_field","error":"bar is missing`, false)
	f("?bar=87601h", 400, `{"code":"bad_field"`, false)
	f("?bar=1h", 200, `{"kicked":1}`, true)
	f("?bar=0", 200, `{"kicked":`, false)
}

func TestLoginBanOutlastsTheLeeway(t *testing.T) {
	f := func(path string, want time.Duration) {
		t.Helper()
		r := newRig(t)
		r.call("DELETE", "/v1/users/bob/"+path, "")
		orders := r.Router.Revocations.Select(func(*revocation.Entry) bool { return true })
		if len(orders) != 1 || orders[0].Left() > want || orders[0].Left() < want-time.Minute {
			t.Errorf("%s: got %v, want one ban of %v", path, orders, want)
		}
	}
	f("logins/a?bar=1s", time.Second+2*auth.LeewayMax)
	f("logins/a?bar=168h", 168*time.Hour+2*auth.LeewayMax)
	f("logins/a?bar=14d", 14*24*time.Hour+2*auth.LeewayMax)
	f("logins/a?bar=0", 0)
	f("sessions?bar=1h", time.Hour)
}
