package grouppolicy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

func mustParse(t *testing.T, document string) Table {
	t.Helper()
	table, err := Parse([]byte(document))
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestTheMostSpecificPatternApplies(t *testing.T) {
	var document strings.Builder
	for i, pattern := range []string{"*", "*:*", "*:chat:*", "*:chat:general", "acme:*", "acme:chat:*", "acme:chat:1", "acme:chat:vip-*", "big*", "*:*:x"} {
		fmt.Fprintf(&document, "[%q]\nmessages_max = %d\n", pattern, i+1)
	}
	table := mustParse(t, document.String())
	f := func(group, want string) {
		t.Helper()
		e := table.Find(group)
		if e.Pattern != want || table.Limits().Of(group).Messages != e.MessagesMax {
			t.Errorf("%q has %q with the limit %d, want %q", group, e.Pattern, table.Limits().Of(group).Messages, want)
		}
	}
	f("", "")
	f("news", "*")
	f("bigger", "big*")
	f("shop:orders", "*:*")
	f("shop:chat", "*:*")
	f("shop:chat:7", "*:chat:*")
	f("shop:chat:7:thread", "*:chat:*")
	f("a:b:chat:7", "*:*")
	f("a:b:x", "*:*:x")
	f("acme:orders", "acme:*")
	f("shop:chat:general", "*:chat:general")
	f("acme:chat:general", "acme:chat:*")
	f("acme:chat:vip-1", "acme:chat:vip-*")
	f("acme:chat:1", "acme:chat:1")
	f("acme:chat:12", "acme:chat:*")
}

func TestBadDocuments(t *testing.T) {
	f := func(document, want string) {
		t.Helper()
		if _, err := Parse([]byte(document)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", document, err, want)
		}
	}
	f("[room:*]\nhistory = true", "write a pattern in quotes")
	f("history = true", "below a pattern")
	f("['a*b']", "whole part")
	f("['a*:b']", "whole part")
	f("['**']", "whole part")
	f("['']", "1 to 255 bytes")
	f("[a.b]\nhistory = true", "pattern with dots")
	f("[a]\nhistroy = true", `unknown field "histroy"`)
	f("[a]\npublic = 'false'", "true or false")
	f("[a]\nmessages_max = 0", "from 1 to 100000")
	f("[a]\nmessages_max = 100001", "from 1 to 100000")
	f("[a]\nage_max = 90", "in quotes")
	f("[a]\nage_max = '366d'", "365d")
	f("[a]\nretain = true", `"stored" or "memory"`)
}

func TestKnobsSupplyWhatTheTableOmits(t *testing.T) {
	registry := knob.NewRegistry()
	l := NewLookup(registry)
	l.StoreLimit = func() Limit { return Limit{100, time.Hour} }
	l.AddPresence("room:*")
	if _, err := registry.SetMany(map[string]string{"groups.history": "room:*", "groups.public": "room:*"}, "test", ""); err != nil {
		t.Fatal(err)
	}
	l.SetTable(mustParse(t, "['room:staff']\npublic = false\nmessages_max = 7\n['board:*']\npublic = true\nretain = 'stored'\nage_max = '90d'\n['board:secret']"))
	f := func(group string, want Policy) {
		t.Helper()
		if got := l.Of(group); got != want {
			t.Errorf("%s has %+v, want %+v", group, got, want)
		}
	}
	const day = 24 * time.Hour
	f("room:1", Policy{History: true, Presence: true, Public: true, MessagesMax: 100, AgeMax: time.Hour, RetainTTL: day})
	f("room:staff", Policy{Pattern: "room:staff", History: true, Presence: true, MessagesMax: 7, AgeMax: time.Hour, RetainTTL: day})
	f("board:1", Policy{Pattern: "board:*", Public: true, MessagesMax: 100, AgeMax: 90 * day, RetainStored: true, RetainTTL: 90 * day})
	f("board:secret", Policy{Pattern: "board:secret", MessagesMax: 100, AgeMax: time.Hour, RetainTTL: day})
	if got := l.Table().Limits().Of("board:secret"); got != (Limit{}) {
		t.Errorf("a table without limits inherits %+v", got)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("['*:chat:*']\nmessages_max = 5\nage_max = '1h'\n['a:chat:b']", "a:chat:b")
	f.Fuzz(func(t *testing.T, document, group string) {
		table, _ := Parse([]byte(document))
		if e := table.Find(group); table.Limits().Of(group) != (Limit{e.MessagesMax, e.AgeMax}) {
			t.Errorf("the store and the table disagree about %q", group)
		}
	})
}
