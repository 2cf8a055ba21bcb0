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
	"github.com/pushfleet/pushfleet/pushd/cluster/catchup"
	"github.com/pushfleet/pushfleet/pushd/control/lifecycle"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/store"
)

const (
	catchUpMax   = time.Minute // that a starting node copies revocations before it listens
	catchUpPause = 50 * time.Millisecond
)

func (n *Node) openRevocations() (err error) {
	n.revocations, err = revocation.Open(revocation.Config{Knobs: n.knobs.router.Revocations, Apps: n.knobs.queue.Apps, Log: n.log,
		Path: filepath.Join(n.cfg.StateDir, revocation.FileName), DataAge: n.dataAge, MemoryLimit: n.cfg.MemoryLimit})
	n.revocations.Copied = n.applyCopied
	return err
}

// dataAge is revocation.Config.DataAge. A restore begins the retention of a message anew.
func (n *Node) dataAge() time.Duration {
	return max(2*n.longestAge(), n.knobs.router.Policies.RetainTTL.Get(), 24*time.Hour)
}

// applyCopied applies another node's entry to the connections that were opened before it came.
func (n *Node) applyCopied(e revocation.Entry) {
	switch {
	case !n.hasLoops.Load() || n.Connections() == 0: // the previous process has applied its own entries
	case e.Kind() == revocation.KindErasure:
		for _, l := range n.loops.All {
			done := n.applying.Begin()
			l.Call(func() { l.Table.RecheckThen(done) })
		}
	case e.Kind() > revocation.KindUnfollow: // reads consult the record
	case len(n.shared.Router.Connections(e.User)) == 0:
	case e.Effect == revocation.Revoked && e.Kind() != revocation.KindUnfollow: // the store says what a user follows now
		n.apply(func() { n.publish.Revoke(e) })
	case n.catchUp != nil && n.catchUp.Holds(): // only a new login can tell which of the waiting messages the user may get
		n.apply(func() { n.publish.Reconnect(e.User) })
	case e.Adds():
		go n.publish.AddMember(e) // it waits briefly for the loops
	}
}

// apply runs a task that waits briefly for the loops. Messages that are held back wait for it.
func (n *Node) apply(task func()) {
	done := n.applying.Begin()
	go func() { // ends with the task
		defer done()
		task()
	}()
}

// buildCatchUp keeps the node's record complete, and holds messages back while it may not be.
func (n *Node) buildCatchUp(ask func(ctx context.Context, node, question string) []byte) {
	n.catchUp = catchup.New(catchup.Config{Record: n.revocations, Peers: n.reachablePeers, Ask: ask, Release: n.relay.Start,
		Silence: n.knobs.fleet.Silence.Get, IsGateway: n.member.IsGateway,
		Applied: func(ctx context.Context) {
			_ = n.revocations.Sync() // a failure is reported as a problem
			n.applying.Await(ctx)
			if n.catchUp.Holds() || n.catchUp.Behind() {
				n.shared.Router.Answers.Doubt()
			}
		}})
	n.relay.Held = n.holdsMessages
	n.fleet.SetWatcher(n.catchUp)
	n.shared.Logins.Behind = n.cutOff.Load
}

// holdsMessages is false while the node has no clients yet, so that its copy delays no publisher.
func (n *Node) holdsMessages() bool {
	return n.catchUp.Holds() && n.life.Phase() != lifecycle.Starting
}

// awaitRevocations returns when the node has no reason to think that it lacks a revocation, or when ctx is done.
func (n *Node) awaitRevocations(ctx context.Context) {
	for n.catchUp != nil && (n.catchUp.Behind() || n.catchUp.Holds()) && ctx.Err() == nil {
		time.Sleep(catchUpPause)
	}
}

// withholdsStored is backlog.Config.Withholds.
func (n *Node) withholdsStored(m *store.Message) bool {
	if n.catchUp == nil {
		return false
	}
	if !n.publish.Transit.Own(m.Stamp) {
		n.catchUp.HeardInStore(n.publish.Transit.Origin(m.Stamp), time.UnixMilli(m.Time))
	}
	return n.holdsMessages()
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

// catchUpAtStart copies the revocations that the node has missed while it was down. If that fails, the node refuses
// logins until it has succeeded. Only a host that reaches nobody serves with its own record.
func (n *Node) catchUpAtStart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpMax)
	defer cancel()
	reachedSome := len(n.reachablePeers()) > 0
	for n.catchUp.Behind() && len(n.reachablePeers()) > 0 && ctx.Err() == nil {
		if n.catchUp.CatchUp(ctx); n.catchUp.Behind() {
			time.Sleep(catchUpPause)
		}
	}
	if !reachedSome && !n.member.IsGateway() {
		n.catchUp.ServeAlone()
	}
	n.setCutOff(false)
}

// revocationProblem returns nil while the node can record every revocation.
func (n *Node) revocationProblem() *pushdapi.Problem {
	if err := n.revocations.Failure(); err != nil {
		return &pushdapi.Problem{Code: pushdapi.ProblemOrdersFull, Message: "cannot " + err.Error() + "; free space on that disk, or correct its permissions"}
	}
	full, byMemory := n.revocations.FullQuotas()
	if len(full) == 0 {
		return nil
	}
	action := "raise the knob orders.max"
	if byMemory {
		action = "raise the node's memory limit"
	}
	return &pushdapi.Problem{Code: pushdapi.ProblemOrdersFull, Message: "the node cannot record more " + strings.Join(full, ", ") + "; " + action}
}
