package state

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestJoinTokenEndsWithItsCreator(t *testing.T) {
	invitation := func(creator string) keeperapi.Invitation {
		return keeperapi.Invitation{Hash: keeperapi.HashToken("by " + creator), Role: keeperapi.RoleAdmin, Expires: start + 9000,
			Creator: &keeperapi.Creator{Who: creator, Token: creator}}
	}
	addAdmin := func(s *State, name string, expires keeperapi.Time) {
		must(t, s, Command{Op: OpToken, At: start, Body: keeperapi.TokenSet{Name: name, Role: keeperapi.RoleAdmin, Hash: keeperapi.HashToken(name), Expires: expires}})
	}
	enroll := func(creator string) Command {
		return Command{Op: OpEnroll, At: start + 2000, Body: Enrollment{applicant("guest"), invitation(creator).Hash}}
	}
	withMaria := func() *State {
		s := founded(t)
		addAdmin(s, "maria", 0)
		return s
	}
	f := func(creator string, op Op, body any) {
		t.Helper()
		s := withMaria()
		addAdmin(s, "dana", start+1000)
		must(t, s, Command{Op: OpInvite, At: start, Body: invitation(creator)})
		must(t, s, Command{Op: OpInvite, At: start, Body: invitation("maria")})
		must(t, s, Command{Op: op, At: start + 1000, Body: body})
		if !s.HasToken(creator) { // a new token with the same name revives nothing
			addAdmin(s, creator, 0)
		}
		if err := s.Restore([]byte(snapshot(t, s))); err != nil {
			t.Fatal(err)
		}
		if no := s.Check(encode(t, enroll(creator))).Error; no == nil || !strings.Contains(no.Message, "revoked") {
			t.Errorf("a join after %s: %v", op, no)
		}
		if left := s.Trust().JoinTokens(start); len(left) != 1 || left[0].Creator.Who != "maria" {
			t.Errorf("the list after %s: %+v", op, left)
		}
		must(t, s, enroll("maria"))
		if who := s.tokens["guest"].Who; who != "maria" {
			t.Errorf("the guest's token was created by %q", who)
		}
	}
	backup, err := withMaria().Backup()
	if err != nil {
		t.Fatal(err)
	}
	f("dana", OpRevoke, Revocation{ID: invitation("dana").ID()})
	f("dana", OpToken, keeperapi.TokenSet{Name: "dana", Remove: true})
	f("dana", OpExpire, nil)
	f("dana", OpRestore, Restoration{Backup: backup})
	f("init@a", OpRemove, Removal{Node: "a"})

	if founded(t).Check(encode(t, Command{Op: OpInvite, At: start, Body: invitation("dana")})).Error == nil {
		t.Error("a token that does not exist has created a join token")
	}
}
