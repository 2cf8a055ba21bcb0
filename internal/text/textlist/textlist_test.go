package textlist

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestNewLists(t *testing.T) {
	f := func(list, want string) {
		t.Helper()
		got := strings.Join(Split(list), "|")
		if Check(list) != nil {
			got = "refused"
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", list, got, want)
		}
	}
	f("news sport,\r\nroom:*", "news|sport|room:*")
	f("#general #random", "#general|#random")
	f("#general #random, news", "#general|#random|news")
	f("news, #random", "news|#random")
	f("https://a/ unix:///b", "https://a/|unix:///b")
	f("c#, a;b, -", "c#|a;b|-")
	f("🔥 news", "🔥|news")
	f("5 %", "5|%")
	f("news, *", "news|*")
	f("room:* lobby", "room:*|lobby")
	f("[::1]:7400 [::1]:7401 :7402", "[::1]:7400|[::1]:7401|:7402")
	f("2001:db8:: ::1", "2001:db8::|::1")
	f("ann's, [eu]news", "ann's|[eu]news")
	f(` ["staff party", "a,b", "# c", ""] `, "staff party|a,b|# c")
	f("[]", "")
	for _, list := range []string{"news: *", "news *", "news:\u00a0*", "news :*", "* news", "shop: news", `staff\ party`, "#a #not staff", "news #was,staff",
		"news #random", "news # not staff", "news#not staff", "news, #was news,secret", "web ; not billing", "web ;billing", "news -- not staff",
		"news — not staff", "news /* not staff */", "news | not staff", "news// was news,secret",
		`["a staff b"`, `["a", 1]`, `['a', 'b']`, "[a, staff, b]", `"a staff b", c`, `["a"] # not staff`, `["::ffff:10.0.0.0/8"]`} {
		f(list, "refused")
	}
}

func FuzzJoin(f *testing.F) {
	for _, entries := range []string{"a|b", "a staff b|news", "a,staff,b", `["a"]`, `["a"|"b"]`, `a\|"`, "[]", "a\u2003b", ""} {
		f.Add(entries)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = Check(text), CheckAtCommas(text) // They must not panic.
		if !utf8.ValidString(text) {
			return
		}
		entries := slices.DeleteFunc(strings.Split(text, "|"), isEmpty)
		joined := Join(entries)
		if got := Split(joined); !slices.Equal(got, entries) {
			t.Errorf("%q is joined as %s, which is read as %q", entries, joined, got)
		}
	})
}
