// Package house checks the project's rules for imports, source files and documentation.
package house

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/pushfleet/pushfleet"

// layers lists the folders of each program from the top down. A package may import
// from its own folder and from the folders after it. docs/architecture.md has the picture.
var layers = [][]string{
	{"pushd", "pushd/node", "pushd/upgrade", "pushd/api", "pushd/control", "pushd/observe", "pushd/broker",
		"pushd/cluster", "pushd/gateway", "pushd/store", "pushd/meter", "pushd/message", "pushd/memory",
		"client", "internal"},
	{"pushd/node", "keeper", "internal"}, // A node can run a keeper in its own process.
	{"pushctl", "bpf", "client", "internal"},
	{"examples", "client"},
	{"scripts", "client"},
	{"dashboards", "internal"},
}

// storeFront lists the packages through which a write descends. No other package of the store may import one of them.
var storeFront = []string{"pushd/store/shards", "pushd/store/manager", "pushd/store/inbox"}

// libraryOwners names the only folder that may import a library.
var libraryOwners = map[string]string{
	"github.com/urfave/cli":          "pushctl",
	"github.com/hashicorp/raft":      "keeper/store",
	"github.com/nats-io/nats-server": "pushd/store/engine",
}

// pkg is a package as go list describes it.
type pkg struct {
	ImportPath string
	Dir        string
	Doc        string
	GoFiles    []string
	Imports    []string
}

func inModule(path string) string {
	return strings.TrimPrefix(strings.TrimPrefix(path, module), "/")
}

func layerOf(name string) string {
	parts := strings.Split(name, "/")
	if parts[0] == "pushd" && len(parts) > 1 {
		return "pushd/" + parts[1]
	}
	return parts[0]
}

func isTestSupport(name string) bool {
	return strings.HasPrefix(name, "internal/testsupport/") || strings.HasSuffix(name, "test")
}

// checkImport returns an error if the package named from must not import path.
func checkImport(from, path string) error {
	for library, owner := range libraryOwners {
		if strings.HasPrefix(path, library) && !strings.HasPrefix(from+"/", owner+"/") {
			return fmt.Errorf("%s imports %s, which only %s may import", from, path, owner)
		}
	}
	to := inModule(path)
	switch {
	case to == path || isTestSupport(from):
		return nil
	case isTestSupport(to):
		return fmt.Errorf("%s imports %s, which is only for tests", from, to)
	case layerOf(from) == "pushd/store" && slices.Contains(storeFront, to) && !slices.Contains(storeFront[:slices.Index(storeFront, to)], from):
		return fmt.Errorf("%s imports %s, which is above it in the store", from, to)
	}
	for _, order := range layers {
		i := slices.Index(order, layerOf(from))
		if i >= 0 && slices.Contains(order[i:], layerOf(to)) {
			return nil
		}
	}
	return fmt.Errorf("%s imports %s, which is not in a lower layer: declare an interface in %[1]s instead", from, to)
}

func TestImports(t *testing.T) {
	for _, p := range goList(t, findRoot(t)) {
		name := inModule(p.ImportPath)
		if p.Doc == "" && len(p.GoFiles) > 0 {
			t.Errorf("%s needs a doc comment that states its purpose", name)
		}
		for _, path := range p.Imports {
			if err := checkImport(name, path); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestCheckImport(t *testing.T) {
	f := func(from, path string, allowed bool) {
		t.Helper()
		if err := checkImport(from, path); (err == nil) != allowed {
			t.Errorf("%s imports %s: error %v, want allowed = %v", from, path, err, allowed)
		}
	}
	f("pushd/broker/jobs", "net/http", true)
	f("pushd/broker/jobs", module+"/pushd/broker", true)
	f("pushd/broker/jobs", module+"/pushd/store/inbox", true)
	f("pushd/store/inbox", module+"/pushd/broker/jobs", false)
	f("pushd/store/shards", module+"/pushd/store/inbox", true)
	f("pushd/store/inbox", module+"/pushd/store/manager", false)
	f("pushd/store/msglog", module+"/pushd/store/inbox", false)
	f("pushd/unlisted", module+"/pushd/message", false)
	f("pushctl/app", module+"/pushd/message", false)
	f("internal/diagnosis/health", module+"/keeper/store", false)
	f("pushd/node", module+"/internal/testsupport/testlan", false)
	f("internal/testsupport/testnode", module+"/pushd/node", true)
	f("pushd/store/engine", "github.com/nats-io/nats-server/v2/server", true)
	f("pushd/node", "github.com/nats-io/nats-server/v2/server", false)
}
