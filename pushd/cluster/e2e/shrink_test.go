//go:build e2e

package e2e

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestShrink goes from three replicas to one and back. Devices that were away resume at their
// positions, and lack nothing.
func TestShrink(t *testing.T) {
	f := startStores(t)
	s := newStoredCheck(t, f, rand.New(rand.NewPCG(testlan.Seed(t), 0)))
	restart := func(n *node, inbox string) {
		n.proc.Term(t)
		if n.set("--inbox", inbox); inbox == "" {
			if err := os.RemoveAll(filepath.Join(n.state, "inbox")); err != nil {
				t.Fatal(err)
			}
		}
		n.run()
	}
	during := func(what string, change func()) {
		for _, phone := range s.phones {
			phone.leave()
		}
		s.storeForAll(s.groups)
		change()
		f.healthy()
		s.storeForAll(s.groups)
		for _, phone := range s.phones {
			phone.connect(f.nodes[3], 0)
		}
		s.verify(what, slices.Concat(s.phones, s.laptops))
	}
	during("a cancelled shrink", func() {
		f.pushctl("n1 has all messages", "store", "shrink", "n1")
		chosen, others := f.nodes[0], &fleet{t: t, nodes: f.nodes[1:2]}
		resumes := func(says string) {
			testlan.Eventually(t, "resume says: "+says, func() bool {
				out, _ := others.command("store", "resume").CombinedOutput()
				return strings.Contains(string(out), says)
			})
		}
		chosen.proc.Kill()
		resumes("n1 has not confirmed")
		chosen.run()
		resumes("accepts messages again")
		restart(chosen, "1")
		testlan.Eventually(t, "n1 does not start as the only copy", func() bool { return chosen.proc.Logged("restart with --inbox 3") })
		chosen.proc.Kill()
		chosen.set("--inbox", "3")
		chosen.run()
	})
	during("the shrink", func() {
		f.pushctl("restart n2 with --inbox 1", "store", "shrink", "n2")
		restart(f.nodes[1], "1")
		restart(f.nodes[0], "")
		restart(f.nodes[2], "")
	})
	during("the migration", func() {
		for _, i := range []int{1, 0, 2} {
			restart(f.nodes[i], "3")
		}
		f.pushctl("n1, n2, n3 each have a replica", "inbox", "migrate", "--wait", "3m")
	})
}
