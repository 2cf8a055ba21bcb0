package node

import (
	"os"
	"path/filepath"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// restoreProblem reports a host whose data pushctl has not loaded yet. The marker is written only while the node is
// stopped, so the disk is not read again once the marker is gone.
func (n *Node) restoreProblem() *pushdapi.Problem {
	if n.restored.Load() {
		return nil
	}
	if _, err := os.Stat(filepath.Join(n.cfg.StateDir, pushdapi.RestoringFile)); err != nil {
		n.restored.Store(true)
		return nil
	}
	return &pushdapi.Problem{Code: pushdapi.ProblemConfigMissing, NotReady: true,
		Message: "a restore has not finished, so messages, tokens or settings are missing: repeat pushctl init --restore or pushctl recover on this host"}
}
