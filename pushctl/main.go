// Command pushctl shows what push nodes do and why, and changes how they
// behave.
package main

import (
	"os"

	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/check"
	"github.com/pushfleet/pushfleet/pushctl/conns"
	"github.com/pushfleet/pushfleet/pushctl/diagnose"
	"github.com/pushfleet/pushfleet/pushctl/fleet"
	"github.com/pushfleet/pushfleet/pushctl/kubernetes"
	"github.com/pushfleet/pushfleet/pushctl/message"
	"github.com/pushfleet/pushfleet/pushctl/rec"
	"github.com/pushfleet/pushfleet/pushctl/setup"
	"github.com/pushfleet/pushfleet/pushctl/shards"
	"github.com/pushfleet/pushfleet/pushctl/status"
	"github.com/pushfleet/pushfleet/pushctl/storage"
)

func main() { os.Exit(app.Run(os.Args[1:], app.Host(), commands()...)) }

// commands lists all commands in the order of the help text.
func commands() []app.Command {
	return []app.Command{
		status.Status, conns.Stats, conns.Top, diagnose.Why, conns.User, conns.Closed, status.Timeline, fleet.Knob,
		check.Check, conns.Conn, conns.Trace, conns.Message, conns.Group, conns.Inbox, status.Store, rec.Rec, diagnose.Bundle, linuxCommand("export"),
		conns.Kick, conns.Revoke, storage.Delete, storage.Erase, storage.Wipe,
		linuxCommand("init"), setup.Join, setup.Invite, linuxCommand("readdress"), linuxCommand("backup"), linuxCommand("restore"), linuxCommand("recover"), fleet.Trust, fleet.Rotate, shards.Shards,
		fleet.Apply, fleet.Config, fleet.Domain, fleet.Nodes, fleet.Keeper, fleet.Upgrade, fleet.Restart, fleet.Drain, fleet.Undrain, fleet.Rebalance,
		message.Send, message.Broadcast, message.History, message.Job, message.Listen, message.Token,
		diagnose.Pprof, linuxCommand("probe"),
		linuxCommand("bench"), linuxCommand("tee"),
		linuxCommand("doctor"), kubernetes.Kubernetes,
	}
}
