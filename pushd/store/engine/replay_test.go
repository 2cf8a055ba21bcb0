package engine

import (
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

func TestReplayEndsAtWhatWasCommittedAtTheStart(t *testing.T) {
	type groups = map[string]server.RaftzGroup
	e := &Replica{}
	for i, step := range []struct {
		groups           groups
		replaying, shown bool
	}{
		{nil, false, false},
		{groups{"a": {Committed: 90, Applied: 10}}, true, false},
		{groups{"a": {Committed: 95, Applied: 30}}, true, true},
		{groups{"a": {Committed: 99, Applied: 92}}, false, false},
		{groups{"a": {Committed: 120, Applied: 100}, "b": {Committed: 7}}, true, false},
		{groups{"a": {Committed: 150, Applied: 140}, "b": {Committed: 7, Applied: 2}}, true, true},
		{groups{"a": {}, "b": {Committed: 9, Applied: 7}}, false, false}, // a is being copied from its leader
	} {
		replaying := e.replay.update(step.groups)
		if replaying != step.replaying || strings.HasPrefix(e.Replay(), "replaying") != step.shown {
			t.Errorf("step %d: replaying %v, progress %q", i, replaying, e.Replay())
		}
	}
}
