package api

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

func TestShadowHostStaysOutsideTheFleet(t *testing.T) {
	m, s := newSolo(t, func() keeperapi.Time { return 1000 })
	commit := func(op state.Op, body any) {
		t.Helper()
		r, err := m.Propose(t.Context(), state.Command{Op: op, Body: body})
		if err != nil || r.Error != nil {
			t.Fatal(err, r.Error)
		}
	}
	host := func(name string) keeperapi.Applicant {
		return keeperapi.Applicant{Name: name, Address: name, Hash: keeperapi.HashToken(name), NodeKey: []byte("n"), KeeperKey: []byte("k")}
	}
	commit(state.OpFound, keeperapi.Founding{CA: keeperapi.CA{Key: "key"}, Secret: "secret", Host: host("gw"), AdminHash: keeperapi.HashToken("root")})
	invitation := keeperapi.Invitation{Hash: keeperapi.HashToken("join"), Expires: 5000, Shadow: true}
	commit(state.OpInvite, invitation)
	commit(state.OpEnroll, state.Enrollment{Applicant: host("lab"), Invitation: invitation.Hash})
	if keepers := s.cfg.State.Trust().Keepers(); len(keepers) != 1 {
		t.Errorf("the keepers are %v", keepers)
	}
	for name, want := range map[string]bool{"gw": true, "lab": false} {
		_, admitted := s.bearer(ticket{secret: name})
		if admitted != want {
			t.Errorf("the token of %s opens a session: %v", name, admitted)
		}
	}
	commit(state.OpRemove, state.Removal{Node: "lab"})
	if s.cfg.State.Trust().Secret.Due {
		t.Error("removing a shadow rotates the fleet secret")
	}
}
