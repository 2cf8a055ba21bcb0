// Package kubernetes has the commands that the Helm chart runs in its pods, so that
// kubectl scale and rolling restarts need no operator.
package kubernetes

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// Kubernetes is the command with the chart's sidecar, startup probe and preStop hooks.
func Kubernetes(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "kubernetes", Category: "more", Usage: "run the sidecar, probe and hooks of the Helm chart",
		UsageText: "pushctl kubernetes reconcile|started|stop-keeper|stop-node",
		Description: `The chart runs these commands in its pods. You do not need to call them.

  pushctl kubernetes stop-node --wait 90s`,
		Subcommands: []*cli.Command{reconcileCommand(e), startedCommand(e), stopKeeperCommand(e), stopNodeCommand(e)},
	}
}

func clusterFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "keepers", Usage: "the `NAME` of the keepers' StatefulSet"},
		&cli.StringFlag{Name: "service-account", Value: accountDefault, Usage: "read the pod's service account from `DIR`"},
	}
}

// clusterOf checks that the required flags are given.
func clusterOf(e *app.Env, c *cli.Context, required ...string) (cluster, error) {
	for _, flag := range required {
		if c.String(flag) == "" {
			return cluster{}, app.Usagef("--%s is missing", flag)
		}
	}
	return inCluster(e.Getenv, c.String("service-account"))
}

func reconcileCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "reconcile", Usage: "sync the fleet's members with Kubernetes",
		UsageText: "pushctl kubernetes reconcile --keepers NAME --nodes NAME --tokens DIR …",
		Description: `This command runs as a keeper's sidecar until it is interrupted. While that keeper is the leader, the sidecar removes keepers and nodes from the fleet after their StatefulSet has been scaled down. It also registers the API tokens that it finds in the files named "admin", "nodes", "backend" and "metrics". With --renew, every sidecar renews certificates that have a third of their life left.

  pushctl kubernetes reconcile --keepers keeper --nodes pushd --tokens /tokens`,
		Flags: append(clusterFlags(),
			&cli.StringFlag{Name: "nodes", Usage: "the `NAME` of the nodes' StatefulSet"},
			&cli.StringFlag{Name: "gateways", Usage: "forget the stopped pods of the Deployment `NAME`"},
			&cli.StringSliceFlag{Name: "renew", Usage: "renew the certificate in the Secret `NAME`; repeatable"},
			&cli.StringFlag{Name: "issuer", Usage: "with --renew: read the CA's tls.crt and tls.key from `DIR`"},
			&cli.StringFlag{Name: "tokens", Usage: "read the API tokens from the files in `DIR`"}),
		Action: e.OnFleet(0, 0, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			cluster, err := clusterOf(e, c, "keepers", "nodes", "tokens")
			if err != nil {
				return err
			}
			r := reconciler{keeper: f.Client, cluster: cluster, keepers: c.String("keepers"), nodes: c.String("nodes"), tokens: c.String("tokens"),
				gateways: c.String("gateways"), log: slog.New(slog.NewTextHandler(e.Err, nil))}
			certificates := renewer{cluster: cluster, ca: c.String("issuer"), secrets: app.Several(c, "renew"), log: r.log}
			if len(certificates.secrets) > 0 && certificates.ca == "" {
				return app.Usagef("--renew needs --issuer DIR")
			}
			var renewing sync.WaitGroup
			renewing.Go(func() { certificates.run(c.Context) }) // ends with the context
			r.run(c.Context)
			renewing.Wait()
			return nil
		}),
	}
}

func stopKeeperCommand(e *app.Env) *cli.Command {
	wait, hold := &app.Span{D: 30 * time.Second}, &app.Span{}
	return &cli.Command{
		Name: "stop-keeper", Usage: "remove this pod's keeper when scaling down",
		UsageText: "pushctl kubernetes stop-keeper --keepers NAME [--wait TIME] [--hold TIME]",
		Description: `Removes the keeper that has this host's name from the cluster, if its StatefulSet no longer includes the pod. A restart or a scale to zero removes nothing. With --hold, a restart waits while the other keepers need this one for their majority.

  pushctl kubernetes stop-keeper --keepers keeper`,
		Flags: append(clusterFlags(), &cli.GenericFlag{Name: "wait", Usage: "give up after `TIME` (30s)", Value: wait},
			&cli.GenericFlag{Name: "hold", Usage: "wait at most `TIME` for the other keepers to be healthy", Value: hold}),
		Action: e.OnFleet(0, 0, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			cluster, err := clusterOf(e, c, "keepers")
			if err != nil {
				return err
			}
			return holdKeeper(c.Context, wait.D, hold.D, func(ctx context.Context) error {
				return leave(ctx, f.Client, cluster, c.String("keepers"), e.Hostname)
			})
		}),
	}
}

func stopNodeCommand(e *app.Env) *cli.Command {
	wait, delay, flush := &app.Span{D: 90 * time.Second}, &app.Span{D: 5 * time.Second}, &app.Span{}
	return &cli.Command{
		Name: "stop-node", Usage: "wait until this node can stop safely",
		UsageText: "pushctl kubernetes stop-node [--wait TIME] [--delay TIME] [--flush TIME]",
		Description: `This command waits until the other replicas of the message store are in sync. It also waits long enough for Kubernetes Services to stop sending new connections to the node. With --flush, a node that has a webhook then moves its clients, and waits until the back end has accepted all events. The command does not stop the node itself.

  pushctl kubernetes stop-node --wait 90s`,
		Flags: []cli.Flag{
			&cli.GenericFlag{Name: "wait", Usage: "wait at most `TIME` for the store (default: 90s)", Value: wait},
			&cli.GenericFlag{Name: "delay", Usage: "wait at least `TIME` (default: 5s)", Value: delay},
			&cli.GenericFlag{Name: "flush", Usage: "then wait at most `TIME` for the back end", Value: flush},
		},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			earliest := time.Now().Add(delay.D)
			defer func() { pause(c.Context, time.Until(earliest)) }()
			node, err := ownNode(c.Context, o)
			if err != nil {
				return err
			}
			err = retry(c.Context, wait.D, func(ctx context.Context) error {
				stats, err := node.Stats(ctx)
				if err != nil {
					return err
				}
				return storeCanSpare(stats)
			})
			if flush.D == 0 {
				return err
			}
			pause(c.Context, time.Until(earliest))
			return errors.Join(err, flushEvents(c.Context, node, flush.D))
		}),
	}
}

func startedCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "started", Usage: "check whether this node has connected to its fleet",
		UsageText: "pushctl kubernetes started",
		Description: `The exit status is 0 once the node is connected to the keepers or to another node. Until then, the node's clients would miss messages that are published through other nodes.

  pushctl kubernetes started`,
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			node, err := ownNode(c.Context, o)
			if err != nil {
				return err
			}
			stats, err := node.Stats(c.Context)
			if err != nil {
				return err
			}
			return foundFleet(stats)
		}),
	}
}

func ownNode(ctx context.Context, o *app.Options) (*pushdapi.Client, error) {
	nodes, err := o.Clients(ctx)
	if err != nil {
		return nil, err
	}
	if len(nodes) != 1 {
		return nil, app.Usagef("found %d nodes instead of one: select this pod's node with --node", len(nodes))
	}
	return nodes[0], nil
}
