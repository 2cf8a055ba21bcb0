package bench

import (
	"fmt"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func benchKeeper(e *app.Env, p peers) *cli.Command {
	return &cli.Command{
		Name: "keeper", Usage: "measure how fast a changed setting reaches many nodes",
		UsageText: "pushctl bench keeper [--watchers N,N] [--sets N] [--writers N --for TIME]",
		Description: `This benchmark simulates nodes that have their own label and their own runtime setting, "bench.value". Keepers whose nodes can be reached from other machines need --test-fleet. After the run, only the change history of that setting remains. A change is complete when the last node has confirmed it. With --etcd, the same test also runs against an etcd cluster, in alternating rounds.

  pushctl bench keeper --watchers 1,100,1000 --sets 200
  pushctl bench keeper --watchers 1 --writers 64 --for 10s    # kill the leader meanwhile`,
		Flags: []cli.Flag{
			testFleetFlag(),
			&cli.StringFlag{Name: "watchers", Usage: "run the test once for each number of simulated nodes in the list `N,N`, which must be in ascending order", Value: "1,100,1000"},
			&cli.IntFlag{Name: "sets", Usage: "make `N` changes for each number of nodes", Value: 100},
			&cli.IntFlag{Name: "writers", Usage: "run `N` concurrent writers that do not wait for the nodes", Value: 64},
			&cli.DurationFlag{Name: "for", Usage: "run the writers for `TIME`; 0 skips them", Value: 5 * time.Second},
			&cli.StringSliceFlag{Name: "etcd", Usage: "compare with the etcd cluster whose client endpoint is `URL`, such as http://127.0.0.1:2379; repeat for each member"},
		},
		Action: func(c *cli.Context) error {
			if c.IsSet("etcd") && p.etcd == nil {
				return p.fromSource(c)
			}
			f, err := e.Fleet(c)
			if err != nil {
				return err
			}
			if err := app.WantArgs(c, 0, 0); err != nil {
				return err
			}
			k := Keeper{Sets: c.Int("sets"), Writers: c.Int("writers"), For: c.Duration("for"), Etcd: app.Several(c, "etcd"), peer: p.etcd}
			for _, w := range app.SplitList(c.String("watchers")) {
				n, err := quantity.Whole(w, quantity.Count)
				if err != nil || n < 1 || n > 20_000 {
					return app.Usagef("bench keeper: --watchers %q: expected numbers from 1 to 20000", w)
				}
				k.Watchers = append(k.Watchers, int(n))
			}
			if k.Sets < 1 || k.Writers < 1 {
				return app.Usagef("bench keeper: --sets and --writers must be above 0")
			}
			if err := checkTestKeepers(c, f); err != nil {
				return err
			}
			k.Client = f.Client
			out := &Out{Now: e.Now}
			if f.ForPeople() {
				out.Progress = e.Out
			}
			r, err := RunKeeper(c.Context, out, k)
			if err != nil {
				return fmt.Errorf("bench keeper: %w", err)
			}
			if f.ForPeople() {
				return nil
			}
			return f.Print(app.One(r, nil))
		},
	}
}

// checkTestKeepers is checkTestNode for keepers, which know only the API addresses of their nodes.
func checkTestKeepers(c *cli.Context, f *app.Fleet) error {
	if c.Bool("test-fleet") {
		return nil
	}
	nodes, err := f.Nodes(c.Context, keeperapi.Read{})
	for _, n := range nodes {
		if _, address, hasAPI := strings.Cut(n.Address, "://"); hasAPI && !app.IsLoopback(address) {
			return app.Usagef("these keepers serve the node %s, and this load could harm real users: add --test-fleet if there are none", table.Safe(n.ID))
		}
	}
	return err
}
