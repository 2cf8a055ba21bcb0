package node

import (
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// followPolicies makes a change of the groups' policies apply to the open connections and to the saved last values.
func (n *Node) followPolicies() {
	policies, registry := n.knobs.router.Policies, n.knobs.registry
	apply := func(knob.State) { n.loops.Each((*session.Table).ApplyPolicies) }
	registry.OnChange(policies.Public.Name(), apply)
	if _, err := registry.Get(streams.GroupsKnob); err != nil { // the node has no keepers
		return
	}
	registry.OnChange(streams.GroupsKnob, func(s knob.State) {
		policies.SetTable(n.items.Groups.Get())
		apply(s)
		n.lastValues.Rewrite()
	})
}

func (n *Node) buildLastValues(routes *router.Router) {
	policies := n.knobs.router.Policies
	n.lastValues = retained.NewFile(routes.Retained, retained.FileConfig{Path: filepath.Join(n.cfg.StateDir, retained.FileName), Log: n.log,
		Table: policies.Table, LatestDeletion: n.revocations.Latest})
}

// longestAge is how long a stored message of any user or group is kept.
func (n *Node) longestAge() time.Duration {
	return max(n.knobs.inbox.Age.Get(), n.knobs.router.Policies.Table().LongestAge())
}

func (n *Node) lastValuesProblem() *pushdapi.Problem {
	if err := n.lastValues.Failure(); err != nil {
		return &pushdapi.Problem{Code: pushdapi.ProblemLastValues, Message: "cannot store the last values: " + err.Error() + "; free space on that disk, or correct its permissions"}
	}
	return nil
}
