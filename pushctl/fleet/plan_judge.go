package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/canary"
	"github.com/pushfleet/pushfleet/internal/diagnosis/impact"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// judge stops a plan whose changed nodes hurt their users, by the rules with which the keepers judge a rollout.
func (u *plan) judge(ctx context.Context) error {
	verdict, err := settledVerdict(ctx, u.observe, func() {
		fmt.Fprintf(u.Err, "some users or nodes fare worse; watching for up to %s whether that lasts\n", canary.Aftermath)
	})
	u.users = max(u.users, verdict.Users)
	if err == nil && verdict.Harm != "" {
		return u.worse(verdict.Node, verdict.Harm)
	}
	return err
}

func (u *plan) worse(node, how string) error {
	return fmt.Errorf("node %s became less healthy after it was %s: %s", table.Safe(node), u.gets, table.Safe(how))
}

// settledVerdict judges the nodes until a harm has lasted or passed. It calls waiting before its first wait.
func settledVerdict(ctx context.Context, observe func(context.Context) ([]canary.Node, error), waiting func()) (canary.Verdict, error) {
	const interval = 2 * time.Second
	var harmed time.Duration
	for waited := time.Duration(0); ; waited += interval {
		nodes, err := observe(ctx)
		v := canary.Judge(nodes)
		switch {
		case err != nil, v.Harm != "" && harmed >= canary.HarmLasts:
			return v, err
		case v.Harm != "":
			harmed += interval
		case !v.Obscured || waited >= canary.Aftermath:
			return v, nil
		default:
			harmed = 0
		}
		if waited == 0 {
			waiting()
		}
		select {
		case <-ctx.Done():
			return v, ctx.Err()
		case <-time.After(interval):
		}
	}
}

// observe describes all nodes of the plan. It fails if a changed node no longer serves, or breaks the guard.
func (u *plan) observe(ctx context.Context) (all []canary.Node, err error) {
	u.dropStoppedGateways(ctx)
	if len(u.were) == 0 {
		return nil, errors.New("all gateways that were " + u.gets + " have stopped, so nothing shows that the change works: see their logs, and repeat the command")
	}
	stats := func(ctx context.Context, n *pushdapi.Client) (*pushdapi.Stats, error) { return n.Stats(ctx) }
	changed := app.Ask(ctx, u.nodes[:len(u.were)], stats)
	if err := changed.Err(); err != nil {
		return nil, err
	}
	for i, is := range changed.Vals {
		was := u.were[i]
		if state, _ := table.Health(is); was.Ready() && !is.Ready() {
			return nil, u.worse(is.Node, state)
		}
		if u.guard != nil && !u.guard.Eval(is.Figures).Holds {
			return nil, u.worse(is.Node, u.guard.Eval(is.Figures).Figures)
		}
		all = append(all, changedNode(was, is))
	}
	for _, is := range app.Ask(ctx, u.nodes[len(u.were):], stats).Vals {
		if is != nil {
			all = append(all, canary.Node{Name: is.Node, Now: impact.Harms(is), Problems: canary.ProblemsOf(is)})
		}
	}
	return all, nil
}

func changedNode(was, is *pushdapi.Stats) canary.Node {
	return canary.Node{Name: is.Node, Changed: true, Before: impact.Harms(was), Now: impact.Harms(is),
		ProblemsBefore: canary.ProblemsOf(was), Problems: canary.ProblemsOf(is)}
}

func (u *plan) dropStoppedGateways(ctx context.Context) {
	for _, node := range slices.Clone(u.nodes[:len(u.were)]) {
		if !u.gateways[node.Name()] {
			continue
		}
		if s, err := node.Stats(ctx); err != nil || s.State != "serving" {
			u.dropIfLeft(ctx, node)
		}
	}
}
