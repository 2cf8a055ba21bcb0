//go:build integration

package node_test

import (
	"slices"
	"testing"

	"github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestTeeMirrorsCompressionAndAllGroups(t *testing.T) {
	n := testnode.Start(t, withInbox) // with websocket.deflate off
	n.Eventually("the store", func(s *pushdapi.Stats) bool { return s.Inbox != nil && s.Inbox.Ready })
	follow := func(user, group string) {
		t.Helper()
		_, err := n.API.Follow(t.Context(), user, group)
		if err != nil {
			t.Fatal(err)
		}
	}
	follow("ann", "before")
	stream(t, t.Context(), n, "user=bob")
	result := mirror(t, n, pushdapi.TeeQuery{Sample: 100})
	tapIs(t, n, "bob has joined", func(s *pushdapi.Tap) bool { return s.Active && !s.Joining && s.Joined == 1 })
	dialer := ws.Dialer{Header: ws.HandshakeHeaderString("Sec-WebSocket-Extensions: permessage-deflate\r\n")}
	socket, _, _, err := dialer.Dial(t.Context(), "ws://"+n.Client()+"/connect?user=ann&subscribe=asked")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	follow("ann", "later")
	follow("bob", "later")
	tap := tapIs(t, n, "both changes", func(s *pushdapi.Tap) bool { return s.Sent["in"] == 1 && s.Sent["open"] == 3 })
	if err := n.API.StopTeeID(t.Context(), tap.ID); err != nil {
		t.Fatal(err)
	}
	m := result()
	if ann := m.conn(t, "ann"); !ann.Deflate || !slices.Equal(ann.Groups, []string{"before", "asked"}) {
		t.Errorf("ann: %+v", ann)
	}
	if bob := m.conn(t, "bob"); bob.Deflate || !slices.Equal(bob.Groups, []string{"later"}) {
		t.Errorf("bob: %+v", bob)
	}
	if !slices.Equal(m.in, []string{`{"group":"later","type":"bind"}`}) || len(m.torn) > 0 {
		t.Errorf("commands %q, incomplete connections %v", m.in, m.torn)
	}
}
