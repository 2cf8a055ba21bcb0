package push

import (
	"regexp"
	"strings"
	"testing"
)

// FuzzMatches holds patterns of names to what they mean as regular expressions.
func FuzzMatches(f *testing.F) {
	for _, s := range []string{"news news", "news new", "shop:* shop:7", "shop:* shop:", "shop:* shop", "* x", "a*b aab", "a*b a*b", "** *", " x", "a.c abc", "é* é/", "\xff* \xff"} {
		pattern, name, _ := strings.Cut(s, " ")
		f.Add(pattern, name)
	}
	f.Fuzz(func(t *testing.T, pattern, name string) {
		want := pattern == name
		if start, open := strings.CutSuffix(pattern, "*"); open && !want {
			e, err := regexp.Compile(`(?s)\A` + regexp.QuoteMeta(start) + `.*\z`)
			if err != nil {
				return // not UTF-8, which no name is
			}
			want = e.MatchString(name)
		}
		if got := Matches(pattern, name); got != want {
			t.Errorf("%q stands for %q: %v, want %v", pattern, name, got, want)
		}
	})
}
