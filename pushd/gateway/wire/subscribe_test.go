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
			list = append(list, "{"+s.Group+" "+s.Position+s.Token+map[bool]string{true: "+members"}[s.Members]+"}")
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
	f(many("subscribe", NamesMax+1), "bad_group")
}
