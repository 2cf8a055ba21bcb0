//go:build e2e && long

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// TestRoomsWithRelease030 has a node of release 0.3.0 in the fleet, and then upgrades it with its clients.
func TestRoomsWithRelease030(t *testing.T) {
	f := startFleetOn(t, 2, func(n *node) {
		if n.id == "n2" {
			n.program = filepath.Join(t.TempDir(), "pushd")
			n.install(filepath.Join(testrelease.Programs(t, testrelease.V030), "pushd"))
		}
	}, append(patient, "--presence-groups", "room:*")...)
	old := f.open(1, claims{"sub": "old", "groups": []string{"chat", "room:1"}}, "")
	old.next(`"join"`)
	testlan.Eventually(t, "the nodes are linked", func() bool {
		s := f.nodes[0].stats()
		return s != nil && len(s.Links) == 1 && !s.Links[0].Silent
	})
	ann := f.open(0, claims{"sub": "ann", "groups": []string{"chat"}, "publishes": []string{"chat"}}, "")
	f.deliver(0, pushdapi.Send{Groups: []string{"chat"}, Event: "said", Retain: true, Except: ann.id, Data: []byte("1")}, 1)
	old.next(`"event":"said"`)
	ann.say(`{"type":"publish","group":"chat","data":2}`).next(`"ok"`)
	old.next(`"from":"ann"`)

	f.nodes[1].install(testlan.Program("pushd"))
	f.nodes[1].upgrade()
	f.healthy()
	f.balanced()
	ann.say(`{"type":"bind","group":"room:1","members":true}`).next(`"ok"`)
	ann.next(`"members":[{"user":"ann"},{"user":"old"}]`)
	old.next(`"type":"join","group":"room:1","user":"ann"}`)
	old.say(`{"type":"bind","group":"room:1","members":true}`).next(`"ok"`)
	old.next(`"members":[{"user":"ann"},{"user":"old"}]`)
	testlan.Eventually(t, "the upgraded node has the last value", func() bool {
		old.say(`{"type":"bind","group":"chat","last":true}`).next(`"ok"`)
		return strings.Contains(old.next(`"chat"`), `"retained":true,"data":1}`)
	})
}
