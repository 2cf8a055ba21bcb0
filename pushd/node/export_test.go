//go:build integration

package node

import (
	"context"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// Failures returns what the node reports to the assessment of its users' service.
func (n *Node) Failures() []pushdapi.Series { return n.shared.Meters.Outcomes.Failures() }

// Sample returns the node's current figures.
func (n *Node) Sample(ctx context.Context) (*figures.Sample, error) {
	return n.figures.Now(ctx, true), nil
}

// BuildSuccessor does the first step of an upgrade within this process.
func (n *Node) BuildSuccessor() error {
	out, in, err := handover.Pair()
	if err != nil {
		return err
	}
	defer out.Close()
	defer in.Close()
	intro := n.intro()
	if err := intro.Say(out); err != nil {
		return err
	}
	next, err := NewSuccessor(n.cfg, n.log, []*handover.Link{in, nil})
	if next != nil {
		next.abort()
	}
	return err
}
