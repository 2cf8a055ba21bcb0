package fleet

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// onFlag says what a change is for.
func onFlag() cli.Flag {
	return &cli.StringFlag{Name: "on", Usage: "apply the change to `SCOPE`, which is \"fleet\" (the default), a label such as \"app=shop\", or \"node=NAME\" (the same as --node NAME)", Value: "fleet",
		Action: func(c *cli.Context, scope string) error {
			if strings.TrimSpace(scope) == "" { // a variable that was not set must not mean the whole fleet
				return app.Usagef("%s: --on is empty: name a scope, or leave the flag out", app.Short(c.Command))
			}
			return nil
		}}
}

// scopes are what a change is for: --on, or each node that --node names, by what
// it is called or by where it listens.
func scopes(f *app.Fleet, c *cli.Context) ([]keeperapi.Scope, error) {
	nodes, err := f.Nodes(c.Context, f.Read)
	if err != nil {
		return nil, err
	}
	named := app.Several(c, "node")
	if c.IsSet("node") && len(named) == 0 || slices.Contains(named, "") {
		return nil, app.Usagef("%s: --node is empty: name a node, or leave the flag out", app.Short(c.Command))
	}
	if len(named) == 0 {
		s := keeperapi.Scope(c.String("on"))
		return []keeperapi.Scope{s}, somebodyIn(f, s, nodes)
	}
	if c.IsSet("on") {
		return nil, app.Usagef("%s: --on cannot be combined with --node: remove one of them", app.Short(c.Command))
	}
	var out []keeperapi.Scope
	for _, name := range named {
		if !slices.Contains(nodeNames(nodes), name) {
			v, err := f.Options.Client(name).Version(c.Context)
			if err != nil {
				return nil, fmt.Errorf("--node %s: no node has this name, and no node answers at this address: %w", name, app.Silence(name, err))
			}
			name = v.Node
		}
		out = append(out, keeperapi.NodeScope(name))
	}
	return out, nil
}

// somebodyIn looks whether any node is in a scope. Values may be set for nodes
// that will come, but hardly for a label that is one letter off.
func somebodyIn(f *app.Fleet, s keeperapi.Scope, nodes []keeperapi.NodeInfo) error {
	known := []string{string(keeperapi.Fleet)}
	for _, n := range nodes {
		known = append(known, string(keeperapi.NodeScope(n.ID)))
		for k, v := range n.Labels {
			known = append(known, k+"="+v)
		}
	}
	if len(nodes) == 0 || slices.Contains(known, string(s)) {
		return nil
	}
	if name, value := s.Label(); name == "" || value == "" {
		if node := keeperapi.NodeScope(string(s)); slices.Contains(known, string(node)) {
			return app.Usagef("--on %s is not a scope: did you mean --on %s?", table.Safe(string(s)), table.Safe(string(node)))
		}
		return app.Usagef("--on %s is not a scope: write fleet, label=value or node=name", table.Safe(string(s)))
	}
	letters := func(s string) string { return strings.Trim(s, "0123456789") }
	if near := knob.Closest(string(s), known); near != "" && letters(near) != letters(string(s)) {
		return app.Usagef("--on %s: no node has this label; did you mean %s? To set values for future nodes, use pushctl apply", s, near)
	}
	fmt.Fprintf(f.Err, "no node has %s yet: the value will apply to nodes that join with it\n", table.Safe(string(s)))
	return nil
}

// checkPlan refuses steps that reach nobody new.
func checkPlan(steps []string) error {
	const manyNodes = 1_000_000 // enough to tell any two valid steps apart
	last := map[bool]int{}
	for i, step := range steps {
		share := strings.HasSuffix(step, "%")
		size, valid := keeperapi.StepSize(step, manyNodes)
		switch {
		case step == "all" && i < len(steps)-1:
			return app.Usagef("--plan %s: all must be the last step", strings.Join(steps, ","))
		case step == "all":
		case !valid:
			return app.Usagef("--plan: step %q is not a number of nodes, a percentage such as 10%%, or all", step)
		case size <= last[share]:
			return app.Usagef("--plan %s: step %s adds no nodes: each step must be larger than the previous step", strings.Join(steps, ","), step)
		default:
			last[share] = size
		}
	}
	return nil
}
