package fleet

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/guard"
	"github.com/pushfleet/pushfleet/internal/diagnosis/canary"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func planFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "all", Usage: "apply to all nodes, one after another"},
		&cli.GenericFlag{Name: "plan", Usage: "proceed in `STEPS`, each a number or percentage of nodes, such as \"1,10%,all\"", Value: &app.Choice{Of: []string{"1,10%,all", "1,all"}, Free: true}},
		&cli.DurationFlag{Name: "soak", Usage: "wait `TIME` after each step, then compare metrics (default: 30s)", Value: 30 * time.Second},
		&cli.StringFlag{Name: "guard", Usage: "stop if `EXPR` is false on a node that has already been changed"},
	}
}

// plan changes nodes one after the other, and stops where one is worse off.
type plan struct {
	*app.Options
	nodes  []*pushdapi.Client
	steps  []string
	soak   time.Duration
	guard  *guard.Expr // nil: none
	gets   string      // what a node has then
	change func(ctx context.Context, node *pushdapi.Client, was *pushdapi.Stats) error
	were   []*pushdapi.Stats // what those that have it were before
	users  float64           // the most that the changed nodes have had

	selected     []*pushdapi.Client // all nodes that the command has found, including those that need no change
	several      bool
	explicit     bool                                         // a flag asks for a soak, so a single node is judged too
	needs        func(context.Context, *pushdapi.Client) bool // whether a node lacks the change; nil for all nodes
	listGateways func() map[string]*pushdapi.Client           // see app.Options.Gateways; nil without --all
	gateways     map[string]bool                              // all that the plan has seen
}

// planSteps splits the value of --plan. It writes "50 %", which pushctl prints, as "50%", which keepers accept.
func planSteps(text string) []string {
	steps := app.SplitList(text)
	for i, step := range steps {
		number, isShare := strings.CutSuffix(step, "%")
		if isShare {
			steps[i] = strings.TrimSpace(number) + "%"
		}
	}
	return steps
}

func readPlan(o *app.Options, c *cli.Context) (u *plan, err error) {
	u = &plan{Options: o, soak: c.Duration("soak"), steps: planSteps(c.String("plan"))}
	u.explicit = len(u.steps) > 0 || c.IsSet("soak") || c.IsSet("guard")
	all := c.Bool("all")
	switch {
	case all && c.NArg() > 0:
		return nil, app.Usagef(c.Command.Name+": the node %s cannot be combined with --all: remove one of them", c.Args().First())
	case !all && u.explicit:
		return nil, app.Usagef("%s: --plan, --soak and --guard apply only when several nodes are selected: add --all", c.Command.Name)
	case len(u.steps) == 0:
		u.steps = []string{keeperapi.StepAll}
	}
	if err := checkPlan(u.steps); err != nil {
		return nil, err
	}
	if text := c.String("guard"); text != "" {
		if u.guard, err = guard.Parse(text); err != nil {
			return nil, app.Misuse(err)
		}
	}
	find := o.Clients
	if all {
		find = o.AllClients
	}
	if u.nodes, err = find(c.Context); err == nil && c.NArg() > 0 {
		u.nodes, err = app.Called(c.Context, u.nodes, c.Args().First())
	}
	if err == nil && !all && len(u.nodes) > 1 {
		return nil, app.Usagef(c.Command.Name+": there are %d nodes: give the name of one node, or add --all", len(u.nodes))
	}
	if u.several = len(u.nodes) > 1; u.several {
		u.selected, u.listGateways, u.gateways = slices.Clone(u.nodes), o.Gateways, map[string]bool{}
	}
	return u, err
}

func (u *plan) isJudged() bool { return u.several || u.explicit }

func (u *plan) run(ctx context.Context) error {
	for i := range u.steps {
		if err := u.step(ctx, i); err != nil {
			return u.stopped(err)
		}
	}
	if doubt := canary.Unjudged(u.users, u.soak); u.isJudged() && doubt != "" {
		fmt.Fprintln(u.Err, doubt)
	}
	return u.checkFinished(ctx)
}

// step changes nodes until a step has its size, and judges them after the soak.
func (u *plan) step(ctx context.Context, i int) error {
	u.addGateways(ctx)
	tried := false
	for {
		size, _ := keeperapi.StepSize(u.steps[i], len(u.nodes))
		if len(u.were) >= min(size, len(u.nodes)) {
			break
		}
		tried = true
		node := u.nodes[len(u.were)]
		if err := u.next(ctx); err != nil && !u.dropIfLeft(ctx, node) {
			return err
		}
	}
	if !u.isJudged() || !tried || len(u.nodes) == 0 {
		return nil
	}
	progress := fmt.Sprintf("%d of %d nodes %s", len(u.were), len(u.nodes), u.gets)
	if len(u.were) == len(u.nodes) && u.checkFinished(ctx) != nil {
		progress = "not all nodes are known to run the same release"
	}
	fmt.Fprintf(u.Err, "step %d of %d: %s; comparing metrics in %s\n", i+1, len(u.steps), progress, u.soak)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(u.soak):
	}
	return u.judge(ctx)
}

// checkFinished returns an error unless all nodes run the same build. A node
// without a new binary stays on its release, and so does a gateway that starts from an old image.
func (u *plan) checkFinished(ctx context.Context) error {
	if !u.several {
		return nil
	}
	gateways := u.listGateways()
	if gateways == nil && len(u.gateways) > 0 {
		return app.Partial(fmt.Errorf("the keepers do not list the gateways, so some may not have been %s: see pushctl status", u.gets))
	}
	nodes := slices.DeleteFunc(slices.Clone(u.selected), func(n *pushdapi.Client) bool { return u.gateways[n.Name()] })
	byBuild := map[string][]string{}
	for _, node := range slices.AppendSeq(nodes, maps.Values(gateways)) {
		v, err := node.Version(ctx)
		switch {
		case err == nil:
			build := strings.TrimSpace(fmt.Sprintf("%s %.12s", v.Version, v.Commit))
			byBuild[build] = append(byBuild[build], v.Node)
		case gateways[node.Name()] == nil || !u.leaves(ctx, node):
			return app.Partial(fmt.Errorf("cannot tell which release %s runs: %w", table.Safe(app.NodeName(ctx, node)), err))
		}
	}
	if len(byBuild) < 2 {
		return nil
	}
	var builds []string
	for _, build := range slices.Sorted(maps.Keys(byBuild)) {
		builds = append(builds, build+" on "+app.SomeNames(slices.Sorted(slices.Values(byBuild[build]))))
	}
	return app.Partial(fmt.Errorf("the nodes run different releases (%s): install the same release on every host and in the gateways' image, and run pushctl upgrade --all",
		table.Safe(strings.Join(builds, "; "))))
}

// stopped says where a change of several nodes has ended.
func (u *plan) stopped(err error) error {
	if !u.several {
		return err
	}
	if len(u.were) == len(u.nodes) {
		return fmt.Errorf("%w\nall %d nodes were %s", err, len(u.nodes), u.gets)
	}
	return fmt.Errorf("%w\n%d of %d nodes were %s; the other nodes are unchanged", err, len(u.were), len(u.nodes), u.gets)
}

// next changes the next node.
func (u *plan) next(ctx context.Context) error {
	node := u.nodes[len(u.were)]
	name := table.Safe(app.NodeName(ctx, node))
	was, err := node.Stats(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if u.guard != nil {
		if err := u.guard.Check(slices.Collect(maps.Keys(was.Figures))); err != nil {
			return app.Misuse(err)
		}
		if err := u.guard.CheckUnits(pushdapi.FigureDimension); err != nil {
			return app.Misuse(err)
		}
	}
	if err := u.change(ctx, node, was); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	u.were = append(u.were, was)
	return nil
}
