package health

import (
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// secondFleet reports on both sides of a restore that the other side runs.
func secondFleet(v *View) []Finding {
	const effect, stop = ", so each fleet confirms messages that the other never gets; ", "run systemctl disable --now pushd keeper "
	for _, k := range v.Keepers {
		switch s := k.Status; {
		case len(s.FormerRunning) > 0:
			return []Finding{finding("hosts from before the restore or recovery are running: " + Names(s.FormerRunning) + effect + stop + "on those hosts, or on this fleet's hosts if the restore was a drill")}
		case s.RestoredAt != "":
			return []Finding{finding("a restored copy of this fleet is running at " + s.RestoredAt + effect + stop + "there if it is a drill, or on this fleet's hosts if it replaces them")}
		}
	}
	return nil
}

// nodesMissing finds the hosts that no other rule sees, because the keepers list no node for them.
func nodesMissing(v *View) []Finding {
	k := v.BestKeeper()
	if k == nil || k.LeaderID == "" {
		return nil
	}
	missing := slices.DeleteFunc(slices.Clone(k.WithoutNode), func(name string) bool {
		return slices.ContainsFunc(v.Nodes, func(n Node) bool { return n.Name == name })
	})
	if len(missing) == 0 {
		return nil
	}
	return []Finding{finding("the host has joined the fleet, but its node is stopped or has never connected; run systemctl start pushd there, and see journalctl -u pushd", missing...)}
}

// replacementAdvice says how a fleet from pushctl init becomes safe again without a host. The first spare is the one
// that the keepers choose.
func replacementAdvice(host string, spares []string) string {
	advice := "; if the host will not return, run pushctl nodes remove " + host
	if len(spares) == 0 {
		return advice + ", and add a host with pushctl invite"
	}
	return advice + ", and " + spares[0] + " takes over"
}

// unfinishedRemoval finds the extra keeper that a fleet from pushctl init has only while a spare replaces a running host.
func unfinishedRemoval(v *View) []string {
	k := v.BestKeeper()
	if k == nil || k.Hosts == 0 || len(k.Members) <= keeperapi.FleetKeepers {
		return nil
	}
	return []string{fmt.Sprintf("the removal of a host is not finished, so the fleet has %d keepers instead of %d: unless the command is still running, "+
		"repeat pushctl nodes remove NAME; pushctl keeper audit names the host", len(k.Members), keeperapi.FleetKeepers)}
}
