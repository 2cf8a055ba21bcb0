package house

import (
	"os/exec"
	"strings"
	"testing"
)

// The go.sum of a user gets the modules that the client packages and their tests import.
func TestClientPullsInNoServerDependency(t *testing.T) {
	list := exec.Command("go", "list", "-deps", "-test", "-f", "{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}",
		"./client", "./client/publish", "./client/backend", "./client/knobs")
	list.Dir = findRoot(t)
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	for module := range strings.FieldsSeq(string(out)) {
		if !strings.HasPrefix(module, "github.com/gobwas/") {
			t.Fatalf("a client package or its test needs %s; move tests that start a node to client/integration", module)
		}
	}
}
