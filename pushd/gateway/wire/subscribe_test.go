package wire

import (
	"fmt"
	"testing"
)

func TestSubscriptions(t *testing.T) {
	const gpos = "0123456789abcdef"
	f := func(query, want string) {
		t.Helper()
		r, _, err := ParseRequest([]byte(get("/connect?"+query, "")))
		var list []string
		for _, s := range r.Subscriptions {
			list = append(list, "{"+s.Group+" "+s.Position+s.Token+map[bool]string{true: "+members"}[s.Members]+map[bool]string{true: "+last"}[s.Last]+"}")
		}
		got := fmt.Sprint(list)
		if err != nil {
			got = err.(*HTTPError).Code
		}
		if got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	f("subscribe=news", "[{news }]")
	f("subscribe=news@", "[{news }]")
	f("subscribe=news@"+gpos, "[{news "+gpos+"}]")
	f("subscribe=news@undefined", "[{news undefined}]")
	f("subscribe=ann@example.com@", "[{ann@example.com }]")
	f("subscribe=a@"+gpos+"@", "[{a@"+gpos+" }]")
	f("subscribe=a&subscribe=b&subscribe=a@"+gpos, "[{b } {a "+gpos+"}]")
	f("subscribe=a&subscribe=a@b@&members=a&members=c&subscription_token=a@b@x.y.z", "[{a +members} {a@b x.y.z}]")
	f("subscribe=@"+gpos, "bad_group")
	f("subscribe=a%0A", "bad_group")
	f("subscribe=a&subscribe=b&last_value=b&last_value=c", "[{a } {b +last}]")
	f(many("subscribe", SubscriptionsMax+1), "bad_group")
}

func TestAnnouncedBody(t *testing.T) {
	f := func(request, want string) {
		t.Helper()
		r, _, err := ParseRequest([]byte(request))
		got := fmt.Sprint(r.HasBody, r.BodyLen)
		if err != nil {
			got = err.(*HTTPError).Code
		}
		if got != want {
			t.Errorf("%q: %s, want %s", request, got, want)
		}
	}
	post := func(target, headers string) string { return "POST" + get(target, headers)[len("GET"):] }
	f(post("/connect?body=1", "Content-Length: 3\r\n"), "true 3")
	f(get("/connect?body=1", wsHeaders), "true 0")
	f(get("/connect?nobody=1", wsHeaders), "false 0")
	f(get("/connect?body=1", ""), "body")
	f(post("/connect?body=1", ""), "body")
	f(post("/connect?body=1", "Transfer-Encoding: chunked\r\n"), "body")
	f(post("/connect?body=1", wsHeaders+"Content-Length: 3\r\n"), "body")
	f(post("/connect?body=1", fmt.Sprintf("Content-Length: %d\r\n", BodyMax+1)), "body")
	f(post("/v1/dispatch?body=1", "Content-Length: 3\r\n"), "method")
}

func TestBodyAddsOnlyGroups(t *testing.T) {
	r, _, _ := ParseRequest([]byte(get("/connect?body=1&user=ann&subscribe=a", wsHeaders)))
	e := r.ReadBody([]byte("subscribe=b@p&subscription_token=a@t&gpos=c@q&user=bob&token=x"))
	want := "[{a  t false false} {b p  false false}] map[c:q] [ann] "
	if got := fmt.Sprintf("%v %v %v %s", r.Subscriptions, r.GroupPositions, r.Users, r.Token); e != nil || got != want {
		t.Errorf("got %q, want %q; %v", got, want, e)
	}
}
