//go:build integration

package store

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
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

func TestCopyFindsItsOriginal(t *testing.T) {
	t.Parallel()
	c := foundCluster(t, 3, newPipeNet())
	c.kill("k3")
	if err := os.CopyFS(filepath.Join(c.dir, "copy"), os.DirFS(filepath.Join(c.dir, "k3"))); err != nil {
		t.Fatal(err)
	}
	found := make(chan string, 1)
	clone := c.start("copy", func(cfg *Config) { cfg.ID, cfg.Copied = "k3", func(address string) { found <- address } })
	if clone.originalRunsAt(t.Context(), c.address("k3")) || clone.originalRunsAt(t.Context(), c.address("copy")) || clone.originalRunsAt(t.Context(), c.address("k1")) {
		t.Fatal("a member that has only moved is taken for a copy")
	}
	c.start("k3")
	select {
	case address := <-found:
		if address != c.address("k3") {
			t.Errorf("the original is reported at %s", address)
		}
	case <-time.After(patience):
		t.Fatal("the copy has not noticed its original")
	}
}
