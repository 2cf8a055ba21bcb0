package experiment

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
)

func readPage(t *testing.T, path string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func TestEveryKnobIsClassified(t *testing.T) {
	rows := regexp.MustCompile("(?m)^\\| `([^`]+)`").FindAllStringSubmatch(readPage(t, "reference/knobs.md"), -1)
	if len(rows) < 100 {
		t.Fatalf("the reference lists %d knobs", len(rows))
	}
	available := map[string]bool{}
	for _, row := range rows {
		if classOf(row[1]) == nil {
			t.Errorf("add %s to knobClasses", row[1])
		}
		family, _, _ := strings.Cut(row[1], ".")
		available[row[1]], available[family+".*"] = true, true
	}
	guide := readPage(t, "guides/experiments.md")
	for _, class := range knobClasses() {
		for pattern := range strings.FieldsSeq(class.knobs) {
			if !available[pattern] {
				t.Errorf("%s is no knob, or is classified twice", pattern)
			}
			delete(available, pattern)
			if class.lacks != "" && !strings.Contains(guide, "`"+pattern+"`") {
				t.Errorf("the guide does not list %s", pattern)
			}
		}
	}
}

func TestUnexercised(t *testing.T) {
	f := func(name string, load float64, want string) {
		t.Helper()
		got := unexercised([]Setting{{"gc.percent", "1"}, {name, "1"}}, load)
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	f("replay.ttl", 5, "")
	f("replay.bytes_max", 5, "with 5 % of the traffic")
	f("app.shop.conns_max", 100, "")
	f("app.shop.up_rate_max", 100, "lacks the back end")
	f("tls.own_records", 100, "cannot exercise tls.own_records")
	f("future.knob", 100, "use a newer pushctl")
}

func TestUnexercisedKnobDoesNotPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.withControl(true)
		p.o.Set = []Setting{{"conns.deny", "10.0.0.0/8"}}
		r := p.run(t.Context())
		if r.Result != verdict.Inconclusive || !r.Trials[0].Verdict.Certain || r.Rollout != "" ||
			!strings.Contains(r.Why, "cannot exercise conns.deny") || len(r.Notes) != 1 {
			t.Errorf("%s: %s; roll out %q, notes %q", r.Result, r.Why, r.Rollout, r.Notes)
		}
	})
}

func TestReplayKnobsNeedClientsThatReturn(t *testing.T) {
	replay := []Setting{{Name: "replay.bytes_max", Value: "0B"}}
	if why := unresumed(replay, 3); !strings.Contains(why, "replay.bytes_max is untested") {
		t.Errorf("got %q", why)
	}
	if why := unresumed(replay, 100) + unresumed([]Setting{{Name: "gc.percent"}}, 0); why != "" {
		t.Errorf("got %q", why)
	}
}
