//go:build integration

package pusher_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestAPI(t *testing.T) {
	r := start(t, shop, nil)
	c := r.connect().join("a").join("private-b")
	f := func(request, body, want string) {
		t.Helper()
		method, uri, _ := strings.Cut(request, " ")
		path, query, _ := strings.Cut(uri, "?")
		if got := r.call(method, path, query, body); !matches(want, got) {
			t.Errorf("%s %.100s\ngot  %s\nwant %s", request, body, got, want)
		}
	}
	f("GET /channels", "", `200 {"channels":{"a":{"occupied":true,"subscription_count":1},"private-b":{"occupied":true,"subscription_count":1}}}`)
	f("GET /channels?&filter_by_prefix=private-&info=subscription_count", "", `200 {"channels":{"private-b":{"subscription_count":1}}}`)
	f("GET /channels?&info=user_count", "", `400 *presence-*`)
	f("GET /channels/a", "", `200 {"occupied":true,"subscription_count":1}`)
	f("GET /channels/b?&info=subscription_count", "", `200 {"occupied":false,"subscription_count":0}`)
	f("GET /channels/a?&info=user_count", "", `400 *`)
	f("GET /channels/a?&info=cache", "", `400 *`)
	f("GET /channels/a?&info=colour", "", `400 *colour*`)
	f("GET /channels/a:b", "", `400 *`)
	f("GET /channels/a/users", "", `400 *`)
	f("GET /channels/presence-a/users", "", `200 {"users":[]}`)
	f("GET /events", "", `404 *`)
	f("POST /users/nobody/terminate_connections", "{}", `200 {}`)

	event := func(more string) string { return `{"name":"e","data":"x","channel":"a"` + more + `}` }
	f("POST /events", `[`, `400 *JSON*`)
	f("POST /events", `{"name":"e","channel":"a"}`, `400 *data is missing*`)
	f("POST /events", `{"name":"e","channel":"a","data":{}}`, `400 *data is a string*`)
	f("POST /events", `{"name":"e","data":""}`, `400 *channel*`)
	f("POST /events", `{"name":"pusher_internal:member_added","channel":"a","data":""}`, `400 *name*`)
	f("POST /events", event(`,"socket_id":"x"`), `400 *socket_id*`)
	f("POST /events", event(`,"channels":["private-encrypted-b"]`), `400 *encrypted*`)
	f("POST /events", event(`,"channels":["b c"]`), `400 *channel name*`)
	f("POST /batch_events", `{"batch":[`+event("")+`,null]}`, `400 *`)
	f("POST /batch_events", `{"batch":[`+event("")+`,{"name":"e","channel":"a","data":"`+strings.Repeat("x", 70_000)+`"}]}`, `413 *message.bytes_max*`)

	// None of those was delivered. The size limit is for one event, not for the request.
	large := strings.Repeat("x", 10_000)
	f("POST /batch_events", `{"batch":[`+strings.Repeat(`{"name":"large","channel":"a","data":"`+large+`"},`, 9)+event(`,"info":"subscription_count"`)+`]}`,
		`200 {"batch":[`+strings.Repeat("{},", 9)+`{"subscription_count":1}]}`)
	c.expect(append(slices.Repeat([]string{"large a " + large}, 9), "e a x")...)
	f("POST /events", event(`,"socket_id":"1234.1234","channels":["a","none"],"info":"subscription_count,user_count"`),
		`200 {"channels":{"a":{"subscription_count":1},"none":{"subscription_count":0}}}`)
	r.trigger("a", "end", "")
	c.expect("e a x", "end a ")
}

func TestASignatureCoversTheBody(t *testing.T) {
	r := start(t, shop, nil)
	const body = `{"name":"e","data":"x","channel":"a"}`
	uri := signed("POST", "/events", "", body)
	for sent, want := range map[string]string{body: "200 {}", strings.Replace(body, "x", "y", 1): "401 *body_md5*"} {
		if got := request(t, "POST", "http://"+r.PrivateAddr()+uri, sent); !matches(want, got) {
			t.Errorf("%s: got %s, want %s", sent, got, want)
		}
	}
}

func TestAPIOnTheRemoteListenerNeedsNoToken(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { c.API.Listen, c.Knobs["app.shop.publish_rate_max"] = "127.0.0.1:0", "1" })
	c := r.connect().join("a")
	var channels []string
	for i := range 99 {
		channels = append(channels, fmt.Sprintf(`"c%d"`, i))
	}
	body := `{"name":"e","data":"x","channels":["a",` + strings.Join(channels, ",") + `]}`
	for _, want := range []string{"200 {}", "429 *app.shop.publish_rate_max*"} {
		if got := request(t, "POST", "http://"+r.APIAddr()+"/prefix"+signed("POST", "/events", "", body), body); !matches(want, got) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	c.expect("e a x")
	if got := request(t, "GET", "http://"+r.APIAddr()+"/v1/users"+signed("GET", "/channels", "", ""), ""); !matches("401 *token*", got) {
		t.Errorf("the node's own API takes a signature: %s", got)
	}
}

func TestAFailingWebhookIsAProblem(t *testing.T) {
	backEnd := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(backEnd.Close)
	r := start(t, shop+"webhook_url = '"+backEnd.URL+"'", nil)
	r.connect().join("a")
	r.Eventually("the node reports the back end", func(s *pushdapi.Stats) bool {
		return s.Apps[0].Webhooks.Queued == 1 && slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return strings.Contains(p.Message, "responded with 404 Not Found") })
	})
}
