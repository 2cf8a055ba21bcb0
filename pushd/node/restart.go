package node

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/timeline"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Restart has the process stop and start anew, if the program that is installed accepts the
// configuration as it is now; with dry it only finds that out. Restarts says when to do it.
func (n *Node) Restart(ctx context.Context, by string, dry bool) error {
	no := func(text string) error {
		return &pushdapi.Error{Status: http.StatusConflict, Code: "restart", Message: text}
	}
	if !n.tryLockUpgrades() {
		return no("an upgrade is in progress: try again when it has finished")
	}
	defer n.upgrading.Unlock()
	if s := n.state.Load(); s != stateServing {
		return no("the node is " + stateNames[s])
	}
	program, err := handover.Program()
	if err != nil {
		return no(err.Error())
	}
	if said, err := exec.CommandContext(ctx, program, append([]string{"check-config"}, os.Args[1:]...)...).CombinedOutput(); err != nil {
		return no(fmt.Sprintf("the node would fail to start again (%v), so it was not restarted: %s", err, bytes.TrimSpace(said)))
	}
	if !dry && len(n.restart) == 0 {
		n.note(timeline.Event{Kind: timeline.KindNode, Text: "restart requested", By: by})
		n.restart <- program
	}
	return nil
}

// Restarts gives the program to start after Stop, when somebody has asked for that.
func (n *Node) Restarts() <-chan string { return n.restart }
