package store

import (
	"strings"
	"testing"
)

func TestCopyCannotTakeThePlaceOfARunningMember(t *testing.T) {
	t.Parallel()
	c := foundCluster(t, 3, newPipeNet())
	c.write("a")
	c.agree("a")
	leader := c.leader()
	f := func(join call) {
		t.Helper()
		join.Kind = callJoin
		_, join.Reads = leader.machine.machine.Versions()
		if r := leader.answer(join); !strings.Contains(r.Error, "is running at") {
			t.Errorf("%+v gets %q", join, r.Error)
		}
	}
	for _, m := range leader.Members() {
		if !m.Leader {
			f(call{ID: m.ID, Address: "copy:1", Cluster: leader.ident.cluster()})
			f(call{ID: m.ID, Address: m.Address, Fresh: true})
		}
	}
}
