package broker_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
)

func TestMayOvertake(t *testing.T) {
	alone, linked := brokertest.New(t), brokertest.New(t)
	linked.Fleet = &brokertest.Fleet{}
	f := func(first, second string, onOneNode, inFleet bool) {
		t.Helper()
		for r, want := range map[*brokertest.Rig]bool{alone: onOneNode, linked: inFleet} {
			var s broker.Sequence
			a, b := parse(t, `{`+first+`"data":1}`), parse(t, `{`+second+`"data":2}`)
			r.MayOvertake(&s, a)
			got := r.MayOvertake(&s, b)
			if got != want {
				t.Errorf("%s then %s in a fleet %t: got %t", first, second, r == linked, got)
			}
			if n := testing.AllocsPerRun(10, func() { r.MayOvertake(&s, b) }); n != 0 {
				t.Errorf("%s: %v allocations", second, n)
			}
		}
	}
	f(`"user":"a",`, `"user":"a",`, false, false)
	f(`"group":"a",`, `"group":"a",`, false, false)
	f(``, ``, false, false)
	f(`"user":"a",`, `"user":"b",`, false, true)
	f(`"users":["a","b"],`, `"users":["a","b"],`, false, true)
	f(`"user":"a",`, `"group":"a",`, false, true)
	f(`"group":"a",`, `"user":"a",`, true, true)
	f(`"group":"a",`, `"group":"b",`, true, true)
	f(`"groups":["a","b"],`, ``, true, true)
	f(``, `"groups":["a","b"],`, true, true)
	f(``, `"group":"a",`, true, true)
}
