package node

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
)

// catchUpMax limits how long a starting node copies revocations before it accepts clients.
const catchUpMax = time.Minute

func (n *Node) openRevocations() (err error) {
	n.revocations, err = revocation.Open(revocation.Config{Knobs: n.knobs.router.Revocations, Apps: n.knobs.queue.Apps, Log: n.log,
		Path: filepath.Join(n.cfg.StateDir, revocation.FileName), DataAge: n.dataAge})
	n.revocations.Copied = n.applyCopied
	return err
}

// dataAge is revocation.Config.DataAge. A restore begins the retention of a message anew.
func (n *Node) dataAge() time.Duration {
	return max(2*n.knobs.inbox.Age.Get(), n.knobs.router.RetainTTL.Get(), 24*time.Hour)
}

// applyCopied applies another node's entry to the connections that were opened before it came.
func (n *Node) applyCopied(e revocation.Entry) {
	switch {
	case !n.hasLoops.Load(): // the previous process has applied its own entries
	case e.Kind() == revocation.KindErasure:
		n.loops.Each(func(t *session.Table) { t.Recheck(false) })
	case e.Kind() > revocation.KindErasure: // reads consult the record
	case len(n.shared.Router.Connections(e.User)) == 0:
	case e.Adds():
		go n.publish.AddMember(e) // it waits briefly for the loops
	default:
		go n.publish.Revoke(e) // likewise
	}
}

func (n *Node) keysRemoved(keys int) {
	if n.hasLoops.Load() {
		n.journal.Timeline.Add(timeline.Event{Kind: timeline.KindRevocation, Text: "closing the connections of removed signing keys", Detail: units.Plural(keys, "key"), Shared: true})
		n.loops.Each(func(t *session.Table) { t.Recheck(true) })
	}
}

func (n *Node) reachablePeers() []string {
	reachable, _ := n.member.Members()
	return slices.DeleteFunc(reachable, func(node string) bool { return node == n.cfg.NodeName })
}

// catchUpAtStart copies the revocations that the node has missed while it was down.
func (n *Node) catchUpAtStart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpMax)
	defer cancel()
	n.catchUp.CatchUp(ctx)
}

// revocationProblem returns nil while the node can record every revocation.
func (n *Node) revocationProblem() *pushdapi.Problem {
	if err := n.revocations.Failure(); err != nil {
		return &pushdapi.Problem{Code: pushdapi.ProblemOrdersFull, Message: "cannot " + err.Error() + "; free space on that disk, or correct its permissions"}
	}
	if full := n.revocations.FullQuotas(); len(full) > 0 {
		return &pushdapi.Problem{Code: pushdapi.ProblemOrdersFull, Message: "the node cannot record more " + strings.Join(full, ", ") + "; raise the knob orders.max"}
	}
	return nil
}
