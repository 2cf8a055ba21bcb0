package state

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestHostsTokenFollowsTheSecret(t *testing.T) {
	s := founded(t)
	old := s.Trust().Secret.Current
	reads := func(secret string) bool {
		hash := keeperapi.HashToken(keeperapi.HostsToken(secret))
		token, atKeepers := s.TokenByHash(hash)
		all, _ := s.NodeTokens()
		if atKeepers != slices.ContainsFunc(all, func(t keeperapi.Token) bool { return t.Hash == hash }) {
			t.Error("keepers and nodes disagree")
		}
		return atKeepers && token.Role == keeperapi.RoleRead
	}
	f := func(next *string, wantOld, wantNew bool) {
		t.Helper()
		_, before := s.NodeTokens()
		command, _ := Encode(Command{Op: OpRotate, At: 1, Body: Rotation{What: keeperapi.RotateSecret, Step: s.Trust().Secret.Step, Secret: next}})
		s.Apply(s.Revision()+100, command)
		if _, after := s.NodeTokens(); after == before || reads(old) != wantOld || reads("new") != wantNew {
			t.Errorf("revision %d to %d, old token %t, new token %t", before, after, reads(old), reads("new"))
		}
	}
	if !reads(old) || reads("new") || reads("") {
		t.Error("not only the fleet's secret gives access")
	}
	f(new("new"), true, true)
	f(nil, true, true)
	f(nil, false, true)
}
