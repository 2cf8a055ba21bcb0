// Command pushctl shows what push nodes do and why, and changes how they
// behave.
package main

import (
	"os"

	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/bench"
	"github.com/pushfleet/pushfleet/pushctl/conns"
	"github.com/pushfleet/pushfleet/pushctl/diagnose"
	"github.com/pushfleet/pushfleet/pushctl/fleet"
	"github.com/pushfleet/pushfleet/pushctl/kubernetes"
	"github.com/pushfleet/pushfleet/pushctl/message"
	"github.com/pushfleet/pushfleet/pushctl/outside"
	"github.com/pushfleet/pushfleet/pushctl/rec"
	"github.com/pushfleet/pushfleet/pushctl/setup"
	"github.com/pushfleet/pushfleet/pushctl/shards"
	"github.com/pushfleet/pushfleet/pushctl/status"
	"github.com/pushfleet/pushfleet/pushctl/storage"
	"github.com/pushfleet/pushfleet/pushctl/tee"
)

func main() { os.Exit(app.Run(os.Args[1:], app.Host(), commands()...)) }

// commands lists all commands in the order of the help text.
func commands() []app.Command {
	return []app.Command{
		status.Status, conns.Stats, conns.Top, conns.User, conns.Message, conns.Inbox, status.Store, status.Timeline, conns.Conn, diagnose.Why, conns.Closed, conns.Trace, conns.Kick, storage.Erase, outside.Export,
		rec.Rec,
		setup.Init, setup.Join, setup.Invite, fleet.Trust, fleet.Rotate, shards.Shards,
		fleet.Knob, fleet.Config, fleet.Nodes, fleet.Keeper, fleet.Upgrade, fleet.Restart, fleet.Drain, fleet.Undrain, fleet.Rebalance,
		message.Send, message.Broadcast, message.Job, message.Listen, message.Token,
		diagnose.Pprof, diagnose.Probe,
		bench.Bench, tee.Tee,
		diagnose.Doctor, kubernetes.Kubernetes,
	}
}
