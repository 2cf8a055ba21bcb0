//go:build integration

package node_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestInvitedMemberGetsNothingFromTheTimeOfTheirRemoval(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, withInbox)
	say := func(text string) {
		if _, err := n.API.Send(t.Context(), pushdapi.Send{Group: "room", Data: []byte(`"` + text + `"`)}); err != nil {
			t.Fatal(err)
		}
	}
	join := func(user, position string) *visitor {
		token := tokenOf(backend.Claims{User: user, Binds: []string{"room"}})
		conn, early, _, err := ws.Dial(t.Context(), "ws://"+n.Client()+"/connect?token="+token+"&subscribe=room"+position)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return newVisitor(t, conn, early)
	}
	positionIn := func(frame string) string {
		return "@" + regexp.MustCompile(`"gpos":"(\w+)"`).FindStringSubmatch(frame)[1]
	}
	join("stays", "").await(`"gpos"`)
	before := positionIn(join("ann", "").await(`"gpos"`))
	if _, err := backEnd(n).RemoveMember(t.Context(), "room", "ann"); err != nil {
		t.Fatal(err)
	}
	say("secret")

	back := join("ann", before)
	gap := back.await(`"group":"room"`)
	if !strings.Contains(gap, `"type":"gap"`) {
		t.Fatalf("the invited member gets %s", gap)
	}
	back.Close()
	say("missed")
	if frame := join("ann", positionIn(gap)).await(`"group":"room"`); !strings.Contains(frame, "missed") {
		t.Errorf("the member does not resume from a position after the invitation: %s", frame)
	}
}
