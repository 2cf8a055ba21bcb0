package state

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// TestBackup: what a fleet had comes back, in an empty cluster and in its own,
// with every change in history, and nodes hear of each.
func TestBackup(t *testing.T) {
	set := func(s *State, at keeperapi.Time, scope keeperapi.Scope, knob, value string) {
		t.Helper()
		must(t, s, Command{Op: OpTxn, At: at, Who: "maria", Why: "peak", Body: keeperapi.Txn{Changes: []keeperapi.Assign{{Knob: knob, Scope: scope, Value: value}}}})
	}
	join := Command{Op: OpJoin, At: start, Body: joinOf("gw-1", map[string]string{"app": "shop"}, fleetSchema(), 90_000)}
	s := New()
	must(t, s, join)
	set(s, start, "fleet", "queue.messages_max", "512")
	set(s, start, "app=shop", "queue.policy", "coalesce")
	must(t, s, Command{Op: OpFreeze, At: start, Why: "football", Body: keeperapi.FreezeSet{Knob: "heartbeat.ping"}})
	must(t, s, Command{Op: OpToken, At: start, Body: keeperapi.TokenSet{Name: "ci", Role: "read", Hash: hashOf("a")}})
	must(t, s, Command{Op: OpRolloutStart, At: start, Body: keeperapi.RolloutStart{Steps: []string{"1", "all"}, SoakMS: 60_000,
		Changes: []keeperapi.Assign{{Knob: "tap.on", Scope: "fleet", Value: "on"}}}})
	b, err := s.Backup()
	if err != nil {
		t.Fatal(err)
	}
	want := s.Effective("gw-1").Knobs
	past := s.Audit(0)

	f := func(name string, s *State, changed int) {
		t.Run(name, func(t *testing.T) {
			later := start + 3600_000
			before := s.Revision()
			text := encode(t, Command{Op: OpRestore, At: later, Who: "root", Body: Restoration{Backup: b}})
			if p, err := s.Preview(text); err != nil || p.Result.Error != nil || p.Result.Changed != changed {
				t.Errorf("preview %+v, %v", p.Result, err)
			}
			r := must(t, s, Command{Op: OpRestore, At: later, Who: "root", Body: Restoration{Backup: b}})
			if r.Changed != changed || r.Revision <= max(before, b.Revision) {
				t.Errorf("%+v, from r%d", r, before)
			}
			if _, delta, _, _ := s.Delta("gw-1", before); delta == nil || delta.Knobs["tap.on"] == nil {
				t.Errorf("the node is told %+v", delta)
			}
			if d := cmp.Diff(want, s.Effective("gw-1").Knobs); d != "" {
				t.Error(d)
			}
			if f := s.Frozen("heartbeat.ping"); f == nil || f.Why != "football" {
				t.Errorf("freeze %+v", f)
			}
			if _, ok := s.TokenByHash(hashOf("a")); !ok || len(s.Tokens()) != 1 {
				t.Errorf("tokens %+v", s.Tokens())
			}
			if ro := s.Rollouts(); len(ro) != 1 || ro[0].Phase != keeperapi.PhaseRunning || ro[0].SoakedAt() != later+60_000 {
				t.Errorf("rollouts %+v", ro)
			}
			if a := s.Audit(0); cmp.Diff(past, a[:len(past)]) != "" || a[len(a)-1].What != "restore the backup of r6" {
				t.Errorf("audit %+v", a)
			}
			if changes, last, _ := s.History("queue.messages_max"); len(changes) < 2 || last != r.Revision || changes[0].Why != "peak" {
				t.Errorf("history %+v", changes)
			}
			if err := New().Restore([]byte(snapshot(t, s))); err != nil {
				t.Error(err)
			}
		})
	}
	fresh := New()
	must(t, fresh, join)
	f("new cluster", fresh, 2)
	set(s, start+1, "fleet", "queue.messages_max", "64")
	set(s, start+1, "node=gw-1", "queue.messages_max", "65")
	must(t, s, Command{Op: OpToken, At: start + 1, Body: keeperapi.TokenSet{Name: "late", Role: "admin", Hash: hashOf("b")}})
	f("same cluster", s, 2)

	no := func(b keeperapi.Backup, want keeperapi.Code) {
		t.Helper()
		if r := apply(t, New(), Command{Op: OpRestore, At: start, Body: Restoration{Backup: b}}); r.Error == nil || r.Error.Code != want {
			t.Errorf("%+v, want %s", r, want)
		}
	}
	no(keeperapi.Backup{Version: Version + 1}, keeperapi.CodeVersion)
	no(keeperapi.Backup{}, keeperapi.CodeMalformed)
	no(keeperapi.Backup{Version: 1, State: b.State[:len(b.State)/2]}, keeperapi.CodeMalformed)
}
