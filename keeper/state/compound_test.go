package state

import (
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// threeNodes returns a fleet in which gw-1 and gw-2 have the label app=shop, and gw-2 and gw-3 the label zone=b.
func threeNodes(t testing.TB) *State {
	s := New()
	for id, labels := range map[string]map[string]string{"gw-1": {"app": "shop"}, "gw-2": {"app": "shop", "zone": "b"}, "gw-3": {"zone": "b"}} {
		must(t, s, Command{Op: OpJoin, At: start, Body: joinOf(id, labels, fleetSchema(), leaseMax)})
	}
	return s
}

// inForce returns the values of a node, with its defaults.
func inForce(s *State, id string) map[string]string {
	values := map[string]string{}
	for _, d := range fleetSchema() {
		values[d.Name] = d.Default
		if h, ok := s.HeldBy(id, d.Name); ok {
			values[d.Name] = h.Value
		}
	}
	return values
}

func fleetInForce(s *State) map[string]map[string]string {
	return map[string]map[string]string{"gw-1": inForce(s, "gw-1"), "gw-2": inForce(s, "gw-2"), "gw-3": inForce(s, "gw-3")}
}

func lastingValues(s *State) map[string]string {
	all := map[string]string{}
	for scope, knobs := range valuesOf(s) {
		for knob, v := range knobs {
			if v = v.Lasting(); v != nil {
				all[knob+" on "+string(scope)] = v.Value
			}
		}
	}
	return all
}

func drawLasting(t *rapid.T) []keeperapi.Assign {
	one := rapid.Custom(func(t *rapid.T) keeperapi.Assign {
		value := rapid.SampledFrom([]string{"", "2048", "4096", "8192"}).Draw(t, "value")
		return keeperapi.Assign{Value: value, Unset: value == "", Lasting: true,
			Knob:  rapid.SampledFrom([]string{"queue.messages_max", "queue.bytes_max"}).Draw(t, "knob"),
			Scope: rapid.SampledFrom([]keeperapi.Scope{keeperapi.Fleet, "app=shop", "zone=b", "node=gw-3", "node=later"}).Draw(t, "scope")}
	})
	return rapid.SliceOfNDistinct(one, 1, 6, func(a keeperapi.Assign) place { return place{a.Scope, a.Knob} }).Draw(t, "changes")
}

// A reached node has what the same changes give it as one transaction, and the other nodes have nothing of them.
// An abort and an undo both restore everything, also on a keeper that starts from a snapshot.
func TestCompoundRolloutIsItsTransactionInSteps(test *testing.T) {
	rapid.Check(test, func(t *rapid.T) {
		s := threeNodes(test)
		must(test, s, Command{Op: OpTxn, At: start, Body: keeperapi.Txn{Changes: drawLasting(t)}})
		if rapid.Bool().Draw(t, "temporary") {
			must(test, s, Command{Op: OpTxn, At: start, Body: keeperapi.Txn{ForMS: 1000, Changes: []keeperapi.Assign{{Knob: "queue.bytes_max", Scope: keeperapi.Fleet, Value: "1KiB"}}}})
		}
		changes := drawLasting(t)
		atOnce, _ := s.copy()
		must(test, atOnce, Command{Op: OpTxn, At: start, Body: keeperapi.Txn{Changes: changes}})
		before, lastingBefore := fleetInForce(s), lastingValues(s)
		same := func(what string, want, got any) {
			t.Helper()
			if d := cmp.Diff(want, got); d != "" {
				t.Fatalf("%s:\n%s", what, d)
			}
		}

		r := apply(test, s, Command{Op: OpRolloutStart, At: start, Body: keeperapi.RolloutStart{Changes: changes, Steps: []string{"1", "all"}}})
		if r.Error != nil { // no node has anything to try
			same("refusal", keeperapi.CodeUnknownNode, r.Error.Code)
			return
		}
		want := maps.Clone(before)
		want[r.Nodes[0]] = map[string]string{}
		for knob, value := range inForce(atOnce, r.Nodes[0]) {
			if h, _ := atOnce.HeldBy(r.Nodes[0], knob); h.Deadline != 0 { // a temporary value returns only at the end
				value = before[r.Nodes[0]][knob]
			}
			want[r.Nodes[0]][knob] = value
		}
		if err := s.Restore([]byte(snapshot(test, s))); err != nil {
			t.Fatal(err)
		}
		same("first step", want, fleetInForce(s))

		aborted, _ := s.copy()
		must(test, aborted, Command{Op: OpRolloutAbort, At: start, Body: keeperapi.RolloutMove{Rollout: r.Rollout}})
		same("abort", before, fleetInForce(aborted))

		for step := 1; step <= 2; step++ {
			must(test, s, Command{Op: OpRolloutAdvance, At: start, Body: keeperapi.RolloutMove{Rollout: r.Rollout, Step: step}})
		}
		same("done", fleetInForce(atOnce), fleetInForce(s))
		same("lasting values", lastingValues(atOnce), lastingValues(s))

		if cmp.Equal(lastingBefore, lastingValues(s)) {
			return
		}
		undo, err := s.Undo(s.DoneRevision(r.Rollout), start)
		if err != nil {
			t.Fatal(err)
		}
		must(test, s, Command{Op: OpTxn, At: start, Body: undo})
		same("undo", lastingBefore, lastingValues(s))
	})
}

func TestLastingValueWaitsBelowATemporaryOne(t *testing.T) {
	s := threeNodes(t)
	set := func(value string, txn keeperapi.Txn) {
		txn.Changes = []keeperapi.Assign{{Knob: "queue.messages_max", Scope: keeperapi.Fleet, Value: value, Lasting: txn.ForMS == 0}}
		must(t, s, Command{Op: OpTxn, At: start, Body: txn})
	}
	set("100", keeperapi.Txn{})
	set("200", keeperapi.Txn{ForMS: 1000, Guard: "conns < 5"})
	set("300", keeperapi.Txn{})
	if h, _ := s.HeldBy("gw-1", "queue.messages_max"); h.Value != "200" || h.Then[0].Value != "300" || h.Else.Value != "300" {
		t.Errorf("the node holds %+v", h)
	}
	must(t, s, Command{Op: OpExpire, At: start + 1000})
	if got := s.Says(keeperapi.Fleet, "queue.messages_max"); got != "300" {
		t.Errorf("%s after the deadline", got)
	}
}

func TestFirstStepTriesAsManyChangesAsItCan(t *testing.T) {
	r := must(t, threeNodes(t), Command{Op: OpRolloutStart, At: start, Body: keeperapi.RolloutStart{Steps: []string{"1", "all"}, Changes: []keeperapi.Assign{
		{Knob: "queue.messages_max", Scope: "app=shop", Value: "99"}, {Knob: "tap.on", Scope: "zone=b", Value: "on"}}}})
	if !cmp.Equal(r.Nodes, []string{"gw-2"}) {
		t.Errorf("the first step reaches %v", r.Nodes)
	}
}

func TestTokensChangeWithTheirRolloutAndItsUndo(t *testing.T) {
	s := threeNodes(t)
	token := func(name string, role keeperapi.Role) keeperapi.TokenSet {
		return keeperapi.TokenSet{Name: name, Role: role, Hash: keeperapi.HashToken(name)}
	}
	want := func(want string) {
		t.Helper()
		var got []string
		for _, tok := range s.Tokens() {
			if found, _ := s.TokenByHash(keeperapi.HashToken(tok.Name)); found.Role != tok.Role {
				t.Errorf("the secret of %s has the role %q", tok.Name, found.Role)
			}
			got = append(got, tok.Name+":"+string(tok.Role))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("tokens %v, want %s", got, want)
		}
	}
	must(t, s, Command{Op: OpTxn, At: start, Body: keeperapi.Txn{Tokens: []keeperapi.TokenSet{token("ci", "read"), token("leaked", "read"), token("old", "read")}}})
	r := must(t, s, Command{Op: OpRolloutStart, At: start, Body: keeperapi.RolloutStart{Steps: []string{"all"},
		Changes: []keeperapi.Assign{{Knob: "tap.on", Scope: keeperapi.Fleet, Value: "on"}},
		Tokens:  []keeperapi.TokenSet{{Name: "ci", Role: "admin"}, {Name: "leaked", Role: "admin"}, token("new", "publish"), {Name: "old", Remove: true}}}})
	want("ci:read leaked:read old:read")
	if apply(t, s, Command{Op: OpToken, At: start, Body: keeperapi.TokenSet{Name: "new", Role: "read", Hash: keeperapi.HashToken("other")}}).Error == nil {
		t.Error("another token has taken a name that the rollout needs")
	}
	must(t, s, Command{Op: OpToken, At: start, Body: keeperapi.TokenSet{Name: "leaked", Remove: true}})
	done := must(t, s, Command{Op: OpRolloutAdvance, At: start, Body: keeperapi.RolloutMove{Rollout: r.Rollout, Step: 1}})
	want("ci:admin new:publish")

	if err := s.Restore([]byte(snapshot(t, s))); err != nil {
		t.Fatal(err)
	}
	undo, err := s.Undo(done.Revision, start)
	if err != nil {
		t.Fatal(err)
	}
	must(t, s, Command{Op: OpTxn, At: start, Body: undo})
	want("ci:read old:read")
	if _, err := s.Undo(done.Revision, start); err == nil || !strings.Contains(err.Error(), "changed again") {
		t.Errorf("a second undo: %v", err)
	}
}

func TestOnlyNewFeaturesNeedANewKeeper(t *testing.T) {
	f := func(body any, want int) {
		t.Helper()
		if got := (&Command{Body: body}).Needs(); got != want {
			t.Errorf("%+v needs version %d, want %d", body, got, want)
		}
	}
	set, unset := keeperapi.Assign{Scope: keeperapi.Fleet}, keeperapi.Assign{Scope: "app=shop", Unset: true}
	f(keeperapi.Txn{Changes: []keeperapi.Assign{set, unset}}, VersionBase)
	f(keeperapi.RolloutStart{Changes: []keeperapi.Assign{set, set}}, VersionBase)
	f(keeperapi.Txn{Changes: []keeperapi.Assign{{Lasting: true}}}, versionCompound)
	f(keeperapi.Txn{Tokens: []keeperapi.TokenSet{{}}}, versionCompound)
	f(keeperapi.RolloutStart{Changes: []keeperapi.Assign{set, unset}}, versionCompound)
	f(keeperapi.TokenSet{Rights: keeperapi.Rights{EventAgeMS: 1000}}, versionCompound)
}
