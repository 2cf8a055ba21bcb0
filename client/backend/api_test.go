package backend

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client/publish"
)

func TestSetFollowReturnsUnansweredNodes(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"groups":["%s %s"],"unanswered_nodes":["gw-2"]}`, r.Method, r.URL.Path)
	}))
	defer node.Close()
	for follow, method := range map[bool]string{true: "PUT", false: "DELETE"} {
		got, err := NewAPI(node.URL, publish.Options{}).SetFollow(t.Context(), "ann", "news", follow)
		if err != nil || fmt.Sprint(got.Groups, got.UnansweredNodes) != "["+method+" /v1/users/ann/groups/news] [gw-2]" {
			t.Errorf("%s: %+v, %v", method, got, err)
		}
	}
}

func TestNameThatIsNotUTF8IsRefused(t *testing.T) {
	const bad = "jos\xe9"
	f := func(_ any, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "not UTF-8") {
			t.Errorf("got %v", err)
		}
	}
	api := NewAPI("http://127.0.0.1:0", publish.Options{})
	f(api.Erase(t.Context(), "ann", bad))
	f(api.Delete(t.Context(), Deletion{Prefix: bad, All: true}))
	f(api.FollowAll(t.Context(), "ann", bad))
	f(api.Broadcast(t.Context(), publish.Message{Group: bad}))
	f(api.StartJob(t.Context(), publish.Message{Users: []string{bad}}, 1))
	f(SignToken([]byte(tokenSecret), Claims{User: bad, TTL: time.Hour}))
	f(SignSubscriptionToken([]byte(tokenSecret), SubscriptionClaims{User: "ann", Group: bad}))
}
