package fleet

import (
	"cmp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Nodes lists the nodes of the fleet.
func Nodes(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "nodes", Category: "fleet", Usage: "list the nodes of the fleet and their state",
		UsageText: "pushctl nodes [NAME]\npushctl nodes forget|remove NAME",
		Description: `This command lists the nodes that are registered with the keepers, starting with the nodes that need attention. A dead node is shown with the time since its last heartbeat. A node that was stopped stays in the list for a day. In a fleet from "pushctl init", HOST is the state of its host: member, spare, gateway or leaving.

  pushctl nodes
  pushctl nodes -o wide
  pushctl nodes gw-3
  pushctl nodes forget gw-9           take a stopped node off the list
  pushctl nodes remove gw-9           revoke its access permanently`,
		Subcommands: []*cli.Command{{
			Name: "forget", Usage: "remove a dead or stopped node from the list of nodes",
			UsageText: "pushctl nodes forget NAME", Description: "No spare takes over its roles; for that, use \"pushctl nodes remove\". The node can rejoin later, and its runtime settings (knobs) are kept. If you revoked the node's access with \"pushctl nodes remove\", this command makes its name available again. Forgetting a stopped node can rule out a downgrade of the keepers; see docs/guides/upgrades.md.\n\n  pushctl nodes forget gw-9",
			BashComplete: app.FirstWord(nodesInReach),
			Action:       e.OnFleet(1, 1, keeperapi.RoleOperate, nodesForget),
		}, nodesRemoveCommand(e)},
		BashComplete: app.FirstWord(nodesInReach),
		Action:       e.OnFleet(0, 1, keeperapi.RoleRead, nodesLook),
	}
}

func nodesLook(f *app.Fleet, c *cli.Context) error {
	ns, err := f.Nodes(c.Context, f.Read)
	if err != nil {
		return err
	}
	gone, err := f.Stopped(c.Context, f.Read)
	if err != nil {
		return err
	}
	for _, n := range gone {
		ns = append(ns, keeperapi.NodeInfo{Node: keeperapi.Node{ID: n.ID, Version: n.Version, Health: keeperapi.HealthStopped, Seen: n.At}, HostState: n.HostState})
	}
	isAddress := func(node string) bool { return strings.ContainsAny(node, "/:") }
	named := slices.DeleteFunc(slices.Clone(app.Several(c, "node")), isAddress)
	if name := cmp.Or(c.Args().First(), strings.Join(named, ",")); name != "" {
		return nodeLook(f, ns, name)
	}
	return f.Print(app.Rows(ns, func() []string { return table.Nodes(ns, f.Now(), f.Wide(), f.Style) }))
}

func nodeLook(f *app.Fleet, ns []keeperapi.NodeInfo, name string) error {
	i := slices.IndexFunc(ns, func(n keeperapi.NodeInfo) bool { return n.ID == name })
	if i < 0 {
		return app.Advise(app.NoSuch("node", name, nodeNames(ns)), "  list nodes        pushctl nodes")
	}
	n := &ns[i]
	return f.Print(app.One(n, func() []string { return table.Node(n, f.Now(), f.Style) }))
}

func nodeNames(ns []keeperapi.NodeInfo) []string {
	names := make([]string, len(ns))
	for i := range ns {
		names[i] = ns[i].ID
	}
	return names
}

func nodesForget(f *app.Fleet, c *cli.Context) error {
	name := c.Args().First()
	if err := f.ForgetNode(c.Context, name); err != nil {
		return err
	}
	return did(f, "forgot "+table.Safe(name), map[string]any{"forgot": name})
}

// did says that something is done, in a line and as a document.
func did(f *app.Fleet, line string, doc map[string]any) error {
	return f.Print(app.One(doc, func() []string { return []string{line} }))
}
