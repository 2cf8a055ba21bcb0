package state

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func applicant(name string) keeperapi.Applicant {
	return keeperapi.Applicant{Name: name, Address: name + ".example", Hash: keeperapi.HashToken(name), NodeKey: []byte("n" + name), KeeperKey: []byte("k" + name)}
}

// founded returns a fleet of the hosts a, b, c and d.
func founded(t *testing.T) *State {
	s := New()
	must(t, s, Command{Op: OpFound, At: start, Body: keeperapi.Founding{CA: keeperapi.CA{Cert: "ca1", Key: "hidden key"}, Secret: "hidden secret",
		Host: applicant("a"), AdminHash: keeperapi.HashToken("admin")}})
	for _, name := range []string{"b", "c", "d"} {
		hash := keeperapi.HashToken("join " + name)
		must(t, s, Command{Op: OpInvite, At: start, Body: keeperapi.Invitation{Hash: hash, Expires: start + 1000}})
		must(t, s, Command{Op: OpEnroll, At: start, Body: Enrollment{applicant(name), hash}})
	}
	return s
}

func TestEnrollmentIsRepeatableUntilRemoval(t *testing.T) {
	s := founded(t)
	again := Command{Op: OpEnroll, At: start + 5000, Body: Enrollment{applicant("d"), keeperapi.HashToken("join d")}}
	must(t, s, again)
	if keepers := s.Trust().Keepers(); !slices.Equal(keepers, []string{"a.example:7410", "b.example:7410", "c.example:7410"}) {
		t.Errorf("the keepers are %v", keepers)
	}
	must(t, s, Command{Op: OpRemove, At: start, Body: Removal{Node: "d"}})
	if no := s.Check(encode(t, again)).Error; no == nil || no.Code != keeperapi.CodeInvitation {
		t.Errorf("a removed host repeats its join: %v", no)
	}
	if trust := s.Trust(); !trust.Secret.Due || trust.CA.Due {
		t.Errorf("after the removal of a host without a keeper: %+v", trust)
	}
}

// TestRemovalDuringRotation requires that every secret which the removed node knew is retired.
func TestRemovalDuringRotation(t *testing.T) {
	for phases := range 2 {
		s := founded(t)
		rotate := func(next *string) {
			must(t, s, Command{Op: OpRotate, At: start, Body: Rotation{What: keeperapi.RotateSecret, Step: s.Trust().Secret.Step, Secret: next}})
		}
		rotate(new("known"))
		for range phases {
			rotate(nil)
		}
		must(t, s, Command{Op: OpRemove, At: start, Body: Removal{Node: "a"}})
		inUse := s.Trust().Secret.Current
		if rotate(new("fresh")); s.Trust().Secret.Current != inUse {
			t.Error("the secret in use has changed before all nodes accept it")
		}
		rotate(nil)
		rotate(nil)
		if trust := s.Trust(); trust.Secret.Current != "fresh" || len(trust.Secret.Others()) > 0 || trust.Secret.Due || !trust.CA.Due || s.HasToken("init@a") {
			t.Errorf("%+v", trust)
		}
	}
}

func TestTrustIsInSnapshotsOnly(t *testing.T) {
	s := founded(t)
	backup, err := s.Backup()
	if err != nil {
		t.Fatal(err)
	}
	old, _ := unpack(&backup)
	events, _ := s.Since(0)
	shown, _ := json.Marshal([]any{events, s.audit})
	if text := snapshot(t, old) + string(shown); strings.Contains(text, "hidden") {
		t.Errorf("a backup, an event or the audit log has a secret: %s", text)
	}
	must(t, s, Command{Op: OpRemove, At: start, Body: Removal{Node: "d"}})
	must(t, s, Command{Op: OpRestore, At: start, Body: Restoration{Backup: backup}})
	other := New()
	if err := other.Restore([]byte(snapshot(t, s))); err != nil {
		t.Fatal(err)
	}
	if trust := other.Trust(); trust.CA.Current.Key != "hidden key" || len(trust.Hosts) != 3 || trust.Refuses("d") == nil {
		t.Errorf("after a restore and a snapshot: %+v", trust)
	}
}

func TestRestoreLeavesOutTheAdminTokenOfARemovedHost(t *testing.T) {
	s := founded(t)
	backup, err := s.Backup()
	if err != nil {
		t.Fatal(err)
	}
	restored := func() bool {
		must(t, s, Command{Op: OpRestore, At: start, Body: Restoration{Backup: backup}})
		_, valid := s.TokenByHash(keeperapi.HashToken("admin"))
		return valid || s.HasToken(keeperapi.HostAdmin("a"))
	}
	if !restored() {
		t.Error("the first host has lost its token")
	}
	if must(t, s, Command{Op: OpRemove, At: start, Body: Removal{Node: "a"}}); restored() {
		t.Error("the token of the removed host is valid again")
	}
}

func TestRestoreKeepsTheOperatorsTokens(t *testing.T) {
	add := func(s *State, name, secret string) {
		must(t, s, Command{Op: OpToken, At: start, Body: keeperapi.TokenSet{Name: name, Role: keeperapi.RoleAdmin, Hash: keeperapi.HashToken(secret)}})
	}
	old := New()
	add(old, "init@a", "old admin")
	add(old, "ci", "old ci")
	backup, err := old.Backup()
	if err != nil {
		t.Fatal(err)
	}
	s := founded(t)
	add(s, "maria", "maria")
	add(s, "ci", "new ci")
	body, effect, err := s.PlanRestore(backup, "maria")
	if got := fmt.Sprintf("%+v", effect); err != nil || got != "&{Deleted:[ci] Kept:[init@a maria] Skipped:[init@a] Revived:[ci]}" {
		t.Fatalf("%s, %v", got, err)
	}
	c := Command{Op: OpRestore, At: start, Body: body}
	if must(t, s, c); c.Needs() != VersionBase {
		t.Errorf("the command has version %d", c.Needs())
	}
	for secret, want := range map[string]bool{"admin": true, "maria": true, "old ci": true, "new ci": false, "old admin": false} {
		if _, valid := s.TokenByHash(keeperapi.HashToken(secret)); valid != want {
			t.Errorf("the token %q is valid: %t", secret, valid)
		}
	}
	if must(t, s, Command{Op: OpRestore, At: start, Body: Restoration{Backup: backup}}); s.HasToken("maria") {
		t.Error("a command without keep has kept a token")
	}
	if body, _, err := s.PlanRestore(backup, "ci"); err != nil || body.Keep != nil {
		t.Errorf("tokens that the backup has need no version 5: %v, %v", body.Keep, err)
	}
}
