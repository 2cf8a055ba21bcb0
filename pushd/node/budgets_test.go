//go:build integration

package node_test

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/control/tune"
	"github.com/pushfleet/pushfleet/pushd/node"
)

func TestBudgetsFitTheMemoryLimit(t *testing.T) {
	f := func(limit int64, want string) {
		t.Helper()
		r := node.Knobs()
		if err := tune.FitMemory(r, limit); err != nil {
			t.Fatal(err)
		}
		var changed []string
		for _, k := range r.List() {
			if k.Source != "default" {
				changed = append(changed, k.Name[:strings.Index(k.Name, ".")]+"="+k.Value)
			}
		}
		if got := strings.Join(changed, " "); got != want {
			t.Errorf("limit %d: got %q, want %q", limit, got, want)
		}
	}
	f(0, "")
	f(2<<30, "gc=1GiB")
	f(1<<30, "conns=128MiB gc=512MiB history=8MiB inbox=64MiB inbox=8MiB link=8MiB memory=256MiB replay=32MiB replay=32MiB")
	f(1, "conns=8MiB gc=64MiB history=1MiB inbox=4MiB inbox=2MiB link=4MiB memory=16MiB replay=2MiB replay=2MiB")
}

func TestBudgetAboveTheMemoryLimitIsAProblem(t *testing.T) {
	f := func(limit int64, name, value string, want bool) {
		t.Helper()
		r := node.Knobs()
		if err := tune.FitMemory(r, limit); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Set(name, value, "admin", ""); err != nil {
			t.Fatal(err)
		}
		if p := tune.BudgetProblem(r, limit); (p != nil) != want || want && !strings.HasPrefix(p.Message, name+" is "+value+",") {
			t.Errorf("limit %d, %s=%s: got %v", limit, name, value, p)
		}
	}
	f(0, "memory.message_bytes_max", "1GiB", false)
	f(2<<30, "memory.message_bytes_max", "1GiB", false)
	f(256<<20, "memory.message_bytes_max", "1GiB", true)
	f(2<<30, "gc.memory_limit", "3GiB", true)
}
