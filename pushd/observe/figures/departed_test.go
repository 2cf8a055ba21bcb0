package figures

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

func TestPollingUsersReadLateOnlyUntilTheyLeave(t *testing.T) {
	var node conn.Shared
	for i, user := range []string{"a", "b", "c"} {
		node.Meters.Census.Enter(0, 1, service.Member{User: service.Hash(user), Transport: push.ProtoPoll})
		node.Meters.Outcomes.Failed(pushdapi.RequestLate, "", "poll", outcome.Client{User: user, Polls: true})
		node.Meters.Census.Pause(0, 1, uint32(i+1))
	}
	for now, want := range []int{3, 2, 1, 0} {
		var s Sample
		s.Failures = node.Meters.Outcomes.Failures()
		new(serviceMeter).fill(&s, &serviceSum{}, &node, uint32(now))
		if got := len(s.Failures[0].Users); got != want {
			t.Errorf("%d users read late, want %d", got, want)
		}
	}
}

func TestUsersOfAnIsolatedNodeAreUnserved(t *testing.T) {
	var node conn.Shared
	for i, user := range []string{"a", "b", "asleep"} {
		node.Meters.Census.Enter(0, uint64(i), service.Member{User: service.Hash(user), Transport: push.ProtoWS})
	}
	node.Meters.Census.SetState(0, 2, pushdapi.UserSilent)
	for isolated, want := range map[bool]int64{false: 0, true: 2} {
		var s Sample
		s.Isolated = isolated
		new(serviceMeter).fill(&s, &serviceSum{}, &node, 0)
		if s.Service.Unserved != want {
			t.Errorf("isolated %v: %d users are unserved, want %d", isolated, s.Service.Unserved, want)
		}
	}
}
