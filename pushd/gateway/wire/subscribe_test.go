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
		got := fmt.Sprint(r.Subscriptions)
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
	f("subscribe=@"+gpos, "bad_group")
	f("subscribe=a%0A", "bad_group")
	f(many("subscribe", NamesMax+1), "bad_group")
}
