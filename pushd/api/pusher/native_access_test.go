//go:build integration

package pusher_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// connectStatus opens a stream with pairs of header names and values.
func (r *rig) connectStatus(want int, query string, headers ...string) {
	r.t.Helper()
	request, _ := http.NewRequestWithContext(r.t.Context(), "GET", "http://"+r.Client()+"/connect?"+query, nil)
	request.Host = "push.shop.example"
	for i := 0; i < len(headers); i += 2 {
		request.Header.Add(headers[i], headers[i+1])
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		r.t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != want {
		r.t.Errorf("%.30s %.30q: %s, want %d", query, headers, response.Status, want)
	}
}

func TestCookieNeedsAListedOrigin(t *testing.T) {
	token := signToken(fields{"sub": "ann"})
	cookie := "push=" + token
	f := start(t, shop, func(c *testnode.Config) {
		withCookies(t, c)
		c.CORSOrigins = append(c.CORSOrigins, "*")
	}).connectStatus
	f(200, "", "Cookie", `other={"a":1}; `+cookie, "Origin", shopOrigin)
	f(200, "", "Cookie", "a=b", "Cookie", cookie, "Sec-Fetch-Site", "same-origin")
	f(200, "token="+token, "Cookie", "push=old", "Origin", "https://other.example")
	f(403, "", "Cookie", cookie, "Origin", "https://other.example")
	f(403, "", "Cookie", cookie, "Sec-Fetch-Site", "same-site")
	f(403, "", "Cookie", cookie)
	f(401, "", "Cookie", "x"+cookie, "Origin", shopOrigin)
	f(401, "", "Cookie", "push=wrong", "Origin", shopOrigin)

	f = start(t, shop, func(c *testnode.Config) {
		withCookies(t, c)
		c.JWT.Cookie = ""
	}).connectStatus
	f(401, "", "Cookie", cookie, "Origin", shopOrigin)
	f(403, "guest=1")
}

func startWithGuests(t *testing.T) *rig {
	return start(t, shop, func(c *testnode.Config) {
		withCookies(t, c)
		c.Presence = []string{"news"}
		c.Knobs["groups.public"] = "news,shop:*"
	})
}

func (r *rig) post(route, body string) {
	r.t.Helper()
	eventually(r.t, "the node accepts "+body, func() bool { return matches("200 *", request(r.t, "POST", "http://"+r.PrivateAddr()+route, body)) })
}

func TestGuestsOnlyReadPublicGroups(t *testing.T) {
	r := startWithGuests(t)
	r.connectStatus(401, "subscribe=news")
	r.connectStatus(401, "guest=1&token=wrong")
	r.connectStatus(403, "guest=1", "Origin", "https://other.example")
	r.connectStatus(200, "guest=1&last=junk", "Origin", shopOrigin, "Accept", "text/event-stream")
	guest := r.native("guest=1&resume=1&user=ann&group=staff&subscribe=staff&subscribe=news")
	guest.readUntil("groups.public")
	f := func(command fields, want string) {
		t.Helper()
		command["ref"] = 1
		guest.send(command)
		if got := guest.readUntil(`"ref":1`); !strings.Contains(got, want) {
			t.Errorf("%v: got %s, want %s", command, got, want)
		}
	}
	token := signToken(fields{"sub": "ann", "binds": []string{}})
	f(fields{"type": "bind", "group": "shop:a"}, `"ok"`)
	f(fields{"type": "unbind", "group": "shop:a"}, `"ok"`)
	f(fields{"type": "bind", "group": "staff"}, "forbidden")
	f(fields{"type": "bind", "group": "shop:private-a"}, "forbidden")
	f(fields{"type": "bind", "group": "news", "members": true}, "forbidden")
	f(fields{"type": "publish", "group": "news", "data": 1}, "forbidden")
	f(fields{"type": "up", "data": 1}, "forbidden")
	f(fields{"type": "login", "token": token}, "forbidden")
	f(fields{"type": "logout", "user": "ann"}, "error")

	r.native("subscribe=news&token=" + token).readUntil(`"join"`)
	r.post("/v1/broadcast", `{"data":"for ann"}`)
	r.post("/v1/send", `{"user":"ann","data":"for ann"}`)
	r.post("/v1/send", `{"group":"staff","data":"for ann"}`)
	r.post("/v1/send", `{"group":"news","data":"headline"}`)
	if frames := guest.readUntil("headline"); strings.Contains(frames, `ann"`) {
		t.Errorf("a guest got %s", frames)
	}

	_, err := r.API.SetKnob(t.Context(), "groups.public", pushdapi.KnobSet{Value: "shop:*", Why: "test"})
	if err != nil {
		t.Fatal(err)
	}
	guest.readUntil("auth")
}

func TestGuestResumesAGroupWithAPoll(t *testing.T) {
	r := startWithGuests(t)
	guest := r.native("guest=1&subscribe=shop:a")
	r.trigger("a", "e", "first")
	positions := regexp.MustCompile(`"gpos":"(\w+)"`).FindAllStringSubmatch(guest.readUntil("first"), -1)
	r.trigger("a", "e", "second")
	c := dialHTTP(t, r.Client(), 0)
	c.exchange(requestText("GET /connect?guest=1&poll=60&subscribe=shop:a@"+positions[len(positions)-1][1], "", ""), "200 *second*")
	c.exchange(requestText("GET /connect?poll=60&subscribe=shop:a", "", ""), "401 *")
}

func TestGuestGetsStoredMessagesAndHistory(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) {
		c.Fleet.Inbox = 1
		c.Knobs["groups.public"], c.Knobs["groups.history"] = "news", "news"
	})
	guest := r.native("guest=1&resume=1&subscribe=news")
	r.post("/v1/send", `{"group":"news","class":"stored","data":"headline"}`)
	guest.readUntil("headline")
	guest.send(fields{"type": "ack", "seq": 1})
	guest.send(fields{"type": "history", "group": "news", "ref": 1})
	guest.readUntil("headline")
}
