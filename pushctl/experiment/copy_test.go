package experiment

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pushfleet/pushfleet/pushctl/experiment/report"
)

func TestShadowsStartFromProductionsKnobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		control := p.withControl(false)
		for name, value := range map[string]string{"gc.percent": "100%", "conns.max": "190", "dedup.entries_max": "5", "conns.deny": "10.0.0.0/8"} {
			p.production.knobs[name].Value = value
		}
		control.refuse = "190"
		p.shadow.knobs["queue.messages_max"].Value = "7" // the operator's choice
		var during []string
		p.o.Tell = func(g Progress) {
			if g.Stage == "join" && during == nil {
				during = []string{p.shadow.value("gc.percent"), control.value("gc.percent"), p.shadow.value("conns.max")}
			}
		}
		r := p.run(t.Context())
		if !slices.Equal(during, []string{"400%", "100%", "190"}) || r.Trials[0].Set[0].Before != "100%" {
			t.Errorf("while joining: %q; tried %+v", during, r.Trials[0].Set)
		}
		want := []report.Difference{
			{Shadow: "gw-shadow", Name: "conns.deny", Value: "none", Production: "10.0.0.0/8"},
			{Shadow: "gw-shadow", Name: "dedup.entries_max", Value: "1000", Production: "5"},
			{Shadow: "gw-shadow", Name: "queue.messages_max", Value: "7", Production: "1024"},
			{Shadow: "gw-old", Name: "conns.deny", Value: "none", Production: "10.0.0.0/8"},
			{Shadow: "gw-old", Name: "conns.max", Value: "1000", Production: "190"},
			{Shadow: "gw-old", Name: "dedup.entries_max", Value: "1000", Production: "5"},
		}
		if diff := cmp.Diff(want, r.Differing); diff != "" || !strings.Contains(strings.Join(r.Notes, ""), "conns.max is 1000 instead of 190") {
			t.Errorf("%s\nnotes: %q", diff, r.Notes)
		}
		after := []string{p.shadow.value("gc.percent"), control.value("gc.percent"), p.shadow.value("conns.max")}
		if !slices.Equal(after, []string{"200%", "200%", "1000"}) || p.journals() != 0 {
			t.Errorf("afterwards: %q, and %d journals", after, p.journals())
		}
	})
}

func TestAnotherReleaseKeepsItsDefaults(t *testing.T) {
	production, shadow := newFakeNode("old"), newFakeNode("new")
	for _, name := range []string{"gc.percent", "conns.max"} {
		production.knobs[name].Value, production.knobs[name].Default = "5", "5"
	}
	list, _ := production.Knobs(t.Context())
	k := knobs{node: shadow}
	if err := k.planCopy(t.Context(), list, false); err != nil || !slices.Equal(k.copies, []Setting{{"conns.max", "5"}}) {
		t.Errorf("copies %v, %v", k.copies, err)
	}
}

func TestStartKnobs(t *testing.T) {
	list, _ := newFakeNode("gw-1").Knobs(t.Context())
	if got := StartKnobs(list, []Setting{{"dedup.entries_max", "5"}, {"gc.percent", "5"}}); !slices.Equal(got, []Setting{{"dedup.entries_max", "5"}}) {
		t.Errorf("got %v", got)
	}
}

// A capacity test continues after its load has killed the shadow.
func TestSameProcessRestoresAShadowThatWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.o.Mirror, p.o.Set, p.o.Plan = true, nil, Plan{AB: time.Minute}
		p.production.knobs["conns.max"].Value = "190"
		time.AfterFunc(10*time.Second, func() { p.shadow.change(func(n *fakeNode) { n.dead = io.EOF }) })
		p.run(t.Context())
		p.shadow.dead = nil
		if r := p.run(t.Context()); r.Stopped != nil || p.shadow.value("conns.max") != "1000" || p.journals() != 0 {
			t.Errorf("stopped %+v, sets %q, %d journals", r.Stopped, p.shadow.sets, p.journals())
		}
	})
}
