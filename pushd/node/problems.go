package node

import (
	"errors"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/system/daemon"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushd/control/credentials"
	"github.com/pushfleet/pushfleet/pushd/control/lifecycle"
	"github.com/pushfleet/pushfleet/pushd/control/tune"
)

// problems lists the faults that the node detects directly; package health adds those that show in
// its metrics. A fault that all nodes share, such as a store outage, leaves the node ready: no other
// node would serve its clients better.
func (n *Node) problems() (all []pushdapi.Problem) {
	for _, p := range []*pushdapi.Problem{
		n.member.Problem(),
		n.restore.Problem(),
		n.cfg.MissingItemProblem(n.items),
		credentials.NameProblem(n.shared.TLS, n.items.Domains.Get()),
		n.converge.Problem(),
		n.eraser.Problem(),
		n.items.FileProblem(n.ticketFile.Failing(time.Now())),
		n.revocationProblem(),
		n.lastValuesProblem(),
		n.pusher.problem(),
		tune.BudgetProblem(n.knobs.registry, n.cfg.MemoryLimit),
	} {
		if p != nil {
			all = append(all, *p)
		}
	}
	if why := n.recorder.Summary().Paused; why != "" {
		all = append(all, pushdapi.Problem{Code: pushdapi.ProblemRecorderPaused, Message: "the recorder cannot write: " + why})
	}
	if lines := daemon.LossOf(n.log).Blocked; lines > 0 {
		all = append(all, pushdapi.Problem{Code: pushdapi.ProblemLogBlocked,
			Message: "the reader of the log is blocked, and the node has dropped " + units.Plural(lines, "line") + "; check journald or the log collector"})
	}
	return all
}

// setCutOff makes clients and publishers leave a gateway that has lost its fleet. A load balancer that keeps open
// connections would otherwise leave them without messages. The gateway serves again once it has the revocations that
// it has missed, because the other nodes do not wait for it. An isolated member only asks its clients to leave, and
// only for a minute, because it may be the last survivor, which must serve the clients that return.
func (n *Node) setCutOff(cutOff bool) {
	if cutOff {
		n.catchUp.SetBehind()
	}
	cutOff = cutOff || n.catchUp.Behind() && (!n.member.Alone() || n.member.IsGateway())
	n.cutOff.Store(cutOff)
	n.publish.SetCutOff(cutOff)
	isolated := n.member.Isolated()
	if !isolated {
		n.linkedAt = time.Now()
	}
	n.drainer.Evacuate(cutOff || isolated && time.Since(n.linkedAt) < time.Minute)
}

// readiness returns why the node should get no new connections, or nil.
func (n *Node) readiness() error {
	err := n.whyNotReady()
	n.unready.Store(err != nil && n.life.Phase() != lifecycle.Starting)
	return err
}

func (n *Node) whyNotReady() error {
	if err := n.Ready(); err != nil {
		return err
	}
	if p := n.member.Problem(); p != nil && p.NotReady {
		return errors.New(p.Message)
	}
	if n.cutOff.Load() {
		return errors.New("the node is copying the revocations that it has missed")
	}
	if p := n.restore.Problem(); p != nil {
		return errors.New(p.Message)
	}
	if p := n.cfg.MissingItemProblem(n.items); p != nil && p.NotReady {
		return errors.New(p.Message)
	}
	return nil
}
