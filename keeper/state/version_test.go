package state

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// TestStopsAtWhatIsTooNew: a member that was not upgraded with the others
// carries nothing out by halves, hands no such state on, and loses nothing: the
// next build goes on from the same log.
func TestStopsAtWhatIsTooNew(t *testing.T) {
	s := New()
	must(t, s, Command{Op: OpJoin, At: start, Body: joinOf("gw-1", nil, fleetSchema(), 9000)})
	before := snapshot(t, s)
	newer := fmt.Sprintf(`{"v":%d,"op":"join","at_ms":5,"body":{"id":"gw-2","lease_ms":9000,"zone":"b"}}`, Version+1)
	later := encode(t, Command{Op: OpLeave, At: start, Body: keeperapi.Leave{ID: "gw-1"}})
	for _, cmd := range []string{newer, string(later)} {
		var r keeperapi.Result
		if err := json.Unmarshal(s.Apply(1, []byte(cmd)), &r); err != nil || r.Error == nil || r.Error.Code != keeperapi.CodeVersion {
			t.Errorf("%s: %+v, %v", cmd, r, err)
		}
	}
	if _, known := s.Node("gw-1"); !known || len(s.Nodes()) != 1 || s.Unread() != Version+1 {
		t.Errorf("it went on: %+v, unread %d", s.Nodes(), s.Unread())
	}
	if b, err := s.Snapshot()(); err == nil {
		t.Errorf("it passes for the state after the command: %s", b)
	}
	if err := s.Restore([]byte(before)); err != nil || s.Unread() != 0 {
		t.Errorf("after a snapshot that it reads: unread %d, %v", s.Unread(), err)
	}
}

// TestNewerSnapshotIsRefused by the name of its version, whatever is in it.
func TestNewerSnapshotIsRefused(t *testing.T) {
	err := New().Restore(fmt.Appendf(nil, `{"format":%d,"revision":"r7","zones":[]}`, Version+1))
	if want := fmt.Sprintf("the snapshot has version %d, but this keeper supports only up to version %d", Version+1, Version); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %s", err, want)
	}
}

// bodies are the operations with an example of their body.
var bodies = map[Op]any{
	OpTxn: keeperapi.Txn{}, OpRollback: keeperapi.Rollback{}, OpFreeze: keeperapi.FreezeSet{}, OpRolloutStart: keeperapi.RolloutStart{},
	OpRolloutAdvance: keeperapi.RolloutMove{}, OpJoin: keeperapi.Join{}, OpReport: keeperapi.Report{}, OpLeave: keeperapi.Leave{},
	OpToken: keeperapi.TokenSet{}, OpLimits: keeperapi.Limits{}, OpRestore: Restoration{}, OpUsed: keeperapi.TokenUses{},
	OpFound: keeperapi.Founding{}, OpInvite: keeperapi.Invitation{}, OpEnroll: Enrollment{}, OpInstalled: Installed{}, OpRemove: Removal{}, OpRotate: Rotation{},
	OpPlace:     keeperapi.PlacementChange{},
	OpDocument:  keeperapi.Document{},
	OpRevoke:    Revocation{},
	OpReaddress: Readdress{},
	OpPromote:   Promotion{},
	OpAdmit:     Admission{},
	OpRetire:    Retirement{},
}

// TestFieldsHaveAVersion: releases from that version on understand a field. One
// that is new must not reach older members, so it raises Version, gets a case in
// Command.Needs, and a line in the list; none ever leaves it.
func TestFieldsHaveAVersion(t *testing.T) {
	text, err := os.ReadFile("testdata/fields.golden")
	if err != nil {
		t.Fatal(err)
	}
	listed := strings.Split(strings.TrimSpace(string(text)), "\n")
	is := fields("command", reflect.TypeFor[command](), nil)
	is = append(is, fields("snapshot", reflect.TypeFor[image](), nil)...)
	for op, body := range bodies {
		is = append(is, fields(string(op), reflect.TypeOf(body), nil)...)
	}
	is = slices.DeleteFunc(is, func(name string) bool { return strings.HasSuffix(name, ".-") }) // never written
	slices.Sort(is)
	for _, f := range is {
		if !slices.ContainsFunc(listed, func(l string) bool { _, name, _ := strings.Cut(l, " "); return name == f }) {
			t.Errorf("%s is new: see the comment of this test; then add the line \"%d %s\"", f, Version, f)
		}
	}
	for _, l := range listed {
		if _, name, _ := strings.Cut(l, " "); !slices.Contains(is, name) {
			t.Errorf("%s is gone, but logs and snapshots hold it", l)
		}
	}
	for op, body := range bodies {
		c := Command{Op: op, Body: body}
		if c.Needs() != VersionBase {
			t.Errorf("%s is written as version %d, although it uses nothing new", op, c.Needs())
		}
	}
}

// fields lists what JSON calls the fields of a type and of all below.
func fields(path string, t reflect.Type, above []reflect.Type) (out []string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || slices.Contains(above, t) {
		return nil
	}
	for f := range t.Fields() {
		if f.Anonymous {
			out = append(out, fields(path, f.Type, append(above, t))...)
			continue
		}
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		below := path + "." + name
		out = append(out, below)
		out = append(out, fields(below, f.Type, append(above, t))...)
	}
	return out
}
