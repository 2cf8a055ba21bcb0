package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// isolatedAfter is longer than a dead node stays in the keepers' list.
const isolatedAfter = 30 * time.Second

// payloadOverhead is what the store adds to a message's data at most.
const payloadOverhead = 2 << 10

// problems lists the faults that the node detects directly; package health adds those that show in
// its metrics. A fault that all nodes share, such as a store outage, leaves the node ready: no other
// node would serve its clients better.
func (n *Node) problems() (all []pushdapi.Problem) {
	if p := n.engine.problem.Load(); p != nil {
		all = append(all, *p)
	}
	if why := n.recorder.Summary().Paused; why != "" {
		all = append(all, pushdapi.Problem{Code: pushdapi.ProblemRecorderPaused, Message: "the recorder cannot write: " + why})
	}
	return all
}

// storeProblems lists the faults of the NATS server and the store. It may wait for the disk.
func (n *Node) storeProblems() (all []pushdapi.Problem) {
	add := func(code, format string, args ...any) {
		all = append(all, pushdapi.Problem{Code: code, Message: fmt.Sprintf(format, args...)})
	}
	e, maxPayload := n.Engine(), int64(0)
	if e != nil {
		var err error
		if maxPayload, err = e.External(); err != nil {
			add(pushdapi.ProblemNATSUnreachable, "%s; check the server and --nats", err)
		}
	}
	if n.inbox == nil || !n.inbox.Keeps() {
		return all
	}
	if err := n.storeFault(); err != nil && !n.openingStore() {
		add(pushdapi.ProblemStoreUnavailable, "stored messages are refused: %s", err)
	}
	if e != nil && e.Damage() != nil {
		add(pushdapi.ProblemStoreDamaged, "%v; check the disk. A replica is rebuilt once the other two are running", e.Damage())
	}
	if need := n.knobs.publish.MessageBytes.Get() + payloadOverhead; maxPayload > 0 && maxPayload < need {
		add(pushdapi.ProblemNATSPayload, "large stored messages are refused: raise max_payload of the NATS server from %d to %d, or lower message.bytes_max", maxPayload, need)
	}
	if b := n.inbox.now.Load(); b != nil && b.PendingRetention() != nil {
		add(pushdapi.ProblemRetention, "the store keeps its previous limits: %v", b.PendingRetention())
	}
	return all
}

// readiness returns why the node should get no new connections, or nil.
func (n *Node) readiness() error {
	if err := n.Ready(); err != nil {
		return err
	}
	if p := n.engine.problem.Load(); p != nil && p.NotReady {
		return errors.New(p.Message)
	}
	return nil
}

// openingStore reports whether the node was started or upgraded so recently that writes still wait
// for the store instead of failing.
func (n *Node) openingStore() bool {
	return n.engine.refusal.Load() == nil && n.figures.Mono(time.Now()) < n.inbox.Patience()
}

// storeFault returns why the node cannot use the store, or nil.
func (n *Node) storeFault() error {
	if b := n.inbox.now.Load(); b != nil {
		if err := b.Fault(); err != nil {
			return fmt.Errorf("%w; check the nodes with --inbox, or the NATS servers, and their disks", err)
		}
		return nil
	}
	return *cmp.Or(n.engine.refusal.Load(), new(errors.New("the store is not open; check that the nodes with --inbox are running")))
}

// notReady describes a problem that keeps the fleet's messages from this node's clients.
func notReady(code, format string, args ...any) *pushdapi.Problem {
	return &pushdapi.Problem{Code: code, Message: fmt.Sprintf(format, args...), NotReady: true}
}

// isolation announces whether the node is linked to another, and returns a problem if it has had no
// link for a while although other nodes have. So at least one node of a fleet stays ready.
func (n *Node) isolation(others []keeperapi.Peer) *pushdapi.Problem {
	r := &n.engine
	if r.peers == nil {
		return nil
	}
	linked := slices.ContainsFunc(n.links(), func(l pushdapi.Link) bool { return !l.Silent })
	if e := n.Engine(); e != nil && n.cfg.Fleet.NATS != "" && len(n.reachable(others)) > 0 {
		_, err := e.External()
		linked = err == nil
	}
	n.keeper.follower.Announce(func(me *keeperapi.Peer) { me.Linked = linked })
	if linked || !n.followed().Connected || !slices.ContainsFunc(others, func(p keeperapi.Peer) bool { return p.Linked }) {
		r.linkedAt = time.Now()
	}
	if time.Since(r.linkedAt) < isolatedAfter {
		return nil
	}
	return notReady(pushdapi.ProblemIsolated, "the other nodes reach each other, but not this node: check --fleet, --nats and the firewall")
}
