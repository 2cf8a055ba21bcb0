package knob

import (
	"strings"
	"testing"
)

func TestFindComment(t *testing.T) {
	for list, want := range map[string]string{
		"#a, #b":                   "",
		"#a ,\n#b ":                "",
		"c#, room#2, a b":          "",
		"https://a/ https://b":     "",
		"unix:///a unix:///b":      "",
		"news # not staff":         "# not staff",
		"news\t#staff":             "#staff",
		"news#not staff":           "#not staff",
		"room:# not staff":         "# not staff",
		"news, #was news,secret":   "#was news,secret",
		"web ; not billing":        "; not billing",
		"web; not billing":         "; not billing",
		"web ;billing":             ";billing",
		"news -- not staff":        "-- not staff",
		"news, - not staff":        "- not staff",
		"news — not staff":         "— not staff",
		"news /* not staff */":     "/* not staff */",
		"news | not staff":         "| not staff",
		"a * b room:* c":           "",
		"a, -, /*, ::, b":          "",
		"a;b, c":                   "",
		"🔥 news":                   "",
		"5 %":                      "",
		"binds=a; groups=":         "",
		"# todo":                   "# todo",
		"news, ##":                 "##",
		"news // was news,secret":  "// was news,secret",
		"news// was news,secret":   "// was news,secret",
		"news,//,secret":           "//,secret",
		"https://a // https://old": "// https://old",
	} {
		if got := FindComment(list); got != want {
			t.Errorf("%q: got %q, want %q", list, got, want)
		}
	}
}

func TestProposedNumberNamesWhatFollowsIt(t *testing.T) {
	r := NewRegistry()
	r.Int(Spec{Name: "conns.max"}, 1, 1, 1000)
	r.Int(Spec{Name: "queue.messages_max"}, 1, 1, 1000)
	for text, want := range map[string]string{"100,queue.messages_max=5": "semicolons", "100 # small": `the comment "# small"`} {
		_, err := r.Apply(Txn{Set: map[string]string{"conns.max": text}, Proposed: true})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "conns.max") {
			t.Errorf("%q: got %v, want the knob and %q", text, err, want)
		}
	}
}
