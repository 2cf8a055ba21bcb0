package ticket

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

var claim = Claim{Since: 1_800_000_000_000_000, Until: time.Unix(1_800_000_000, 0), After: 17}

func rooms(n int) (groups []string) {
	for i := range n {
		groups = append(groups, fmt.Sprint("room:", i))
	}
	return groups
}

func TestTicketProvesOnlyWhatWasSigned(t *testing.T) {
	var s Signer
	few, many := s.Issue("key", "ann", claim, rooms(2)), s.Issue("key", "ann", claim, rooms(1000))
	f := func(name, text, user string, keys, groups []string, want bool) {
		t.Helper()
		parsed, ok := Parse(text)
		if ok {
			var p Proof
			p, ok = s.Check(keys, user, parsed, groups)
			if ok && (p.Claim != claim || !p.Has("room:1") || p.Has("secret")) {
				t.Errorf("%s: the proof is %+v", name, p)
			}
		}
		if ok != want {
			t.Errorf("%s: accepted is %v", name, ok)
		}
	}
	keys := []string{"newer", "key"}
	f("few groups that have changed", few.Short(), "ann", keys, []string{"secret"}, true)
	f("many groups", many.Short(), "ann", keys, rooms(1000), true)
	f("many groups that have changed", many.Short(), "ann", keys, rooms(1001), false)
	f("the same with tags", many.Short()+many.Rest(), "ann", keys, rooms(1001), true)
	f("another user", few.Short(), "bob", keys, rooms(2), false)
	f("another key", few.Short(), "ann", []string{"kez"}, rooms(2), false)
	f("an earlier start", strings.Replace(few.Short(), few.Short()[:10], "1", 1), "ann", keys, rooms(2), false)
	f("a later revocation", strings.Replace(few.Short(), ".h.", ".z.", 1), "ann", keys, rooms(2), false)
	f("a tag of another ticket", few.Short()+many.Rest()[1:1+tagLen], "ann", keys, rooms(2), false)
	if len(many.Short()) > 30 || len(few.Short()) > 45 {
		t.Errorf("the tickets are long: %s and %s", many.Short(), few.Short())
	}
}

func FuzzParse(f *testing.F) {
	var s Signer
	f.Add(s.Issue("key", "ann", claim, rooms(2)).Short())
	f.Add("1.2.3.k12345678.")
	f.Fuzz(func(t *testing.T, text string) {
		parsed, ok := Parse(text)
		if !ok {
			return
		}
		if p, ok := s.Check([]string{"key"}, "ann", parsed, rooms(2)); ok && p.Claim != claim {
			t.Errorf("%q proves %+v", text, p.Claim)
		}
	})
}
