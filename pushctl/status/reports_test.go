//go:build integration

package status

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestReportCountsForAUserOnlyIfSomebodyVouches(t *testing.T) {
	d, secret := &drill{T: t}, rand.Text()+rand.Text()
	n := d.node("a", nil, func(c *testnode.Config) { c.Auth, c.JWT.HS256SecretFile = "jwt", d.file(secret) })
	post := func(body string, status int) {
		t.Helper()
		response, err := http.Post("http://"+n.Client()+"/connect?report=1", "text/plain", strings.NewReader(body))
		d.must(err)
		response.Body.Close()
		if response.StatusCode != status {
			t.Errorf("%s: got the status %d", body, response.StatusCode)
		}
	}
	report := func(user, key string) string {
		token, err := backend.SignToken([]byte(key), backend.Claims{User: user, TTL: time.Hour})
		d.must(err)
		return fmt.Sprintf(`{"stage":"connect","reason":"timeout","token":%q}`, token)
	}
	post(report("ann", secret), http.StatusOK)
	post(report("bob", "x"+secret), http.StatusOK)
	post(`{"stage":"other"}`, http.StatusBadRequest)
	_, err := backend.NewAPI("http://"+n.PrivateAddr(), publish.Options{}).Ban(t.Context(), "eve", time.Hour)
	d.must(err)
	post(report("eve", secret), http.StatusOK)
	api := backend.NewAPI("http://"+n.PrivateAddr(), publish.Options{})
	d.must(api.Report(t.Context(), "cy", strings.NewReader(`{"stage":"token","reason":"error"}`)))
	d.must(api.Report(t.Context(), "", strings.NewReader(`{"stage":"token","reason":"error"}`)))
	if api.Report(t.Context(), "bob", strings.NewReader(`{}`)) == nil {
		t.Error("an invalid report was accepted")
	}
	for user, counts := range map[string]bool{"ann": true, "bob": false, "eve": false, "cy": true} {
		info, err := n.API.User(t.Context(), user)
		d.must(err)
		if (info.Report != nil) != counts {
			t.Errorf("%s has the report %+v", user, info.Report)
		}
	}
	if s := n.Stats(); len(s.APIRefusals) > 0 || slices.ContainsFunc(s.Outcomes, func(o pushdapi.Outcome) bool { return o.RefusedTotal > 0 }) {
		t.Errorf("reports count as refusals: %+v, %+v", s.APIRefusals, s.Outcomes)
	}
}
