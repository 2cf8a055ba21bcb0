package node

import (
	"errors"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/control/drain"
)

// buildDrainer needs n.nodeInfo.
func (n *Node) buildDrainer() {
	n.drainer = drain.New(drain.Config{Node: n.cfg.NodeName, Loops: &n.workers, Clients: n.clients, Notice: n.knobs.drain,
		Prepare: n.nodeInfo.Gather, Note: n.note, Log: n.log})
}

// guardedDrainer implements admin.Drainer. It starts a drain only on a node that serves.
type guardedDrainer struct {
	*drain.Drainer
	n *Node
}

func (d guardedDrainer) Drain(by string, o pushdapi.DrainOrder) (pushdapi.Drain, error) {
	n := d.n
	if !n.tryLockUpgrades() { // a successor would know nothing of it
		return pushdapi.Drain{}, &pushdapi.Error{Status: http.StatusConflict, Code: "upgrade", Message: "an upgrade is in progress: try again when it has finished"}
	}
	defer n.upgrading.Unlock()
	if s := n.state.Load(); s != stateServing {
		return pushdapi.Drain{}, &pushdapi.Error{Status: http.StatusConflict, Code: "state", Message: "the node is " + stateNames[s] + " and cannot start a gradual drain"}
	}
	return d.Start(by, o), nil
}

// clients is the number of connections, without back ends and the node's own probe.
func (n *Node) clients() int64 {
	open := n.shared.Open.Load() - n.shared.BackEnds.Load()
	if n.probeUser != "" && n.shared.Router.Knows([]byte(n.probeUser)) {
		open--
	}
	return max(0, open)
}

// word names the state of the node.
func (n *Node) word() string {
	s := n.state.Load()
	if s == stateServing && n.drainer.All() {
		s = stateDraining
	}
	return stateNames[s]
}

var errDrained = errors.New("node is draining: run pushctl undrain to accept clients again")
