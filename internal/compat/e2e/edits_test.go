//go:build e2e

package e2e

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// A fleet goes back to the last release after a deletion, upgrades node by node, and cannot go back after an edit.
func TestEditsWaitForAllNodesAndForbidARollback(t *testing.T) {
	t.Parallel()
	old := testrelease.Programs(t, testrelease.Latest)
	f := newInstallation(t, 3)
	first := f.nodes[0]
	upgrade := func(n *testprogram.Node) (string, error) {
		out, err := n.Command(t.Context(), bin, "--timeout", "1m", "--node", n.AdminSocket(), "upgrade").CombinedOutput()
		return string(out), err
	}
	mustUpgrade := func(nodes ...*testprogram.Node) {
		for _, n := range nodes {
			if out, err := upgrade(n); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			n.Store(`"user":"nobody"`, rand.Text(), "0")
		}
	}
	expect := func(n *testprogram.Node, query, want string) {
		t.Helper()
		n.Eventually("the history "+query+" is "+want, func() bool {
			var texts []string
			for _, entry := range strings.Split(n.Call("GET", "/v1/groups/room/messages"+query, ""), `"data":`)[1:] {
				texts = append(texts, entry[:1])
			}
			return strings.Join(texts, " ") == want
		})
	}
	for _, text := range strings.Fields("1 2 3 4") {
		first.Store(`"group":"room"`, "m"+text, text)
	}
	first.Call("POST", "/v1/delete", `{"group":"room","id":"m4"}`)
	f.install(old)
	mustUpgrade(f.nodes...)
	expect(first, "", "1 2 3")

	f.install(bin)
	mustUpgrade(first)
	const edit = `{"group":"room","id":"m2","replace":true,"data":9}`
	if got := first.Call("POST", "/v1/send", edit); !strings.Contains(got, "too_old") {
		t.Fatalf("an edit in a mixed fleet: %s", got)
	}
	expect(first, "?n=2", "2 3")
	first.Call("POST", "/v1/delete", `{"group":"room","id":"m3"}`)
	expect(f.nodes[1], "", "1 2")

	mustUpgrade(f.nodes[1:]...)
	first.Eventually("the edit", func() bool { return strings.Contains(first.Call("POST", "/v1/send", edit), `"stored":1`) })
	f.install(old)
	for _, n := range f.nodes {
		if out, err := upgrade(n); err == nil || !strings.Contains(strings.Join(strings.Fields(out), " "), "messages that were edited") {
			t.Errorf("the rollback has the result %v\n%s", err, out)
		}
		expect(n, "?n=5", "1 9")
	}
}
