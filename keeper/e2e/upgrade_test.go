//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// released returns the keeper of the last release.
func released(t testing.TB) string {
	t.Helper()
	return filepath.Join(testrelease.Programs(t, testrelease.Latest), "keeper")
}

// TestUpgrade replaces the members of the last release one by one, and one of
// them back again: whoever leads, all hold the same, and snapshots of each pass to
// the others.
func TestUpgrade(t *testing.T) {
	old := released(t)
	k := newKeepers(t, testlan.New(t), 3)
	for i, m := range k.all {
		m.program = old
		k.run(i)
	}
	k.leader()
	k.admit()
	c := k.client(testlan.Patience)
	schema, knobs := linearSchema()
	startFakeNode(t, c, "scribe", schema)
	declared(t, c, knobs)
	turn := 0
	same := func() { // whoever leads
		t.Helper()
		for i := range k.all {
			lead(t, k, i)
			turn++
			must(t, c, set(keeperapi.Fleet, knobs[0], fmt.Sprint(turn)))
			if err := k.all[i].local.Snapshot(t.Context()); err != nil {
				t.Errorf("snapshot of %s: %v", k.all[i].id, err)
			}
		}
		testlan.Eventually(t, "all members hold the same", func() bool {
			first := ""
			for _, m := range k.all {
				values, err := m.local.Knobs(t.Context(), keeperapi.Read{Stale: true})
				text, _ := json.Marshal(values)
				if first == "" {
					first = string(text)
				}
				if err != nil || string(text) != first || values[0].Values[0].Value.Value != fmt.Sprint(turn) {
					return false
				}
			}
			return true
		})
	}
	replace := func(i int, program string, empty bool) {
		t.Helper()
		m := k.all[i]
		m.proc.Term(t)
		if m.program = program; empty { // the others send it their snapshot
			if err := os.RemoveAll(filepath.Join(m.dir, "state")); err != nil {
				t.Fatal(err)
			}
		}
		k.run(i)
		k.leader()
		testlan.Eventually(t, m.id+" has its vote", func() bool {
			s := k.status(k.leader())
			return s != nil && slices.ContainsFunc(s.Members, func(o keeperapi.Member) bool { return o.ID == m.id && o.Voter && o.OK })
		})
		same()
	}
	replace(0, "", false)
	replace(1, "", false)
	lead(t, k, 0)
	backup, err := c.Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	replace(1, old, true)
	replace(2, "", true)
	replace(1, "", false)
	if _, err := c.Restore(t.Context(), keeperapi.RestoreRequest{Backup: *backup}); err != nil {
		t.Error(err)
	}
	same()
}
