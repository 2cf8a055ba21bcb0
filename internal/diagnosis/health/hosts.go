package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// secondFleet reports on both sides of a restore that the other side runs.
func secondFleet(v *View) []Finding {
	const effect, stop = ", so each fleet confirms messages that the other never gets; ", "run systemctl disable --now pushd keeper "
	for _, k := range v.Keepers {
		switch s := k.Status; {
		case len(s.FormerRunning) > 0:
			return []Finding{finding("hosts from before the restore or recovery are running: " + Names(s.FormerRunning) + effect + stop + "on those hosts, or on this fleet's hosts if the restore was a mistake")}
		case s.RestoredAt != "":
			return []Finding{finding("a restored copy of this fleet is running at " + s.RestoredAt + effect + stop + "there if the restore was a mistake, or on this fleet's hosts if it replaces them")}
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
	tooOld := v.tooOld()
	missing := slices.DeleteFunc(slices.Clone(k.WithoutNode), func(name string) bool {
		return tooOld[name] != nil || slices.ContainsFunc(v.Nodes, func(n Node) bool { return n.Name == name })
	})
	if len(missing) == 0 {
		return nil
	}
	return []Finding{finding("the host has joined the fleet, but its node is stopped or has never connected; run systemctl start pushd there, and see journalctl -u pushd"+v.replacementAdvice(missing[0]), missing...)}
}

// hosts returns the hosts that have a state.
func (v *View) hosts(state keeperapi.HostState) []keeperapi.HostStatus {
	all := cmp.Or(v.BestKeeper(), &keeperapi.Status{}).HostStates
	return slices.DeleteFunc(slices.Clone(all), func(h keeperapi.HostStatus) bool { return h.State != state })
}

// host returns the zero value for a node that was set up by hand.
func (v *View) host(name string) keeperapi.HostStatus {
	for _, h := range cmp.Or(v.BestKeeper(), &keeperapi.Status{}).HostStates {
		if h.Name == name {
			return h
		}
	}
	return keeperapi.HostStatus{}
}

// sumHosts counts the hosts in each state, unless all are members.
func sumHosts(v *View) string {
	var parts []string
	for _, state := range []keeperapi.HostState{keeperapi.HostMember, keeperapi.HostSpare, keeperapi.HostGateway} {
		if n := len(v.hosts(state)); n > 0 {
			parts = append(parts, units.Plural(n, string(state)))
		}
	}
	if n := len(v.hosts(keeperapi.HostLeaving)); n > 0 {
		parts = append(parts, fmt.Sprint(n, " leaving"))
	}
	return when(len(parts) > 1, "; hosts: %s", strings.Join(parts, ", "))
}

// absentGateways gives a notice for the gateways that nobody hears from. The fleet cannot tell a partition from a scale-in.
func absentGateways(v *View) []pushdapi.Incident {
	var absent []string
	for _, h := range v.hosts(keeperapi.HostGateway) {
		answers := slices.ContainsFunc(v.Nodes, func(n Node) bool { return n.Name == h.Name && (n.Stats != nil || n.Alive) })
		linked := slices.ContainsFunc(v.answered(), func(s *pushdapi.Stats) bool {
			return slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Node == h.Name && !l.Silent })
		})
		if !answers && !linked {
			absent = append(absent, h.Name)
		}
	}
	if absent == nil {
		return nil
	}
	return []pushdapi.Incident{{Code: "gateways_absent", Nodes: absent, Next: "pushctl nodes",
		Message: "these gateways have stopped or are cut off, so their users are not counted: " + Names(absent)}}
}

// missesOnlyGateways reports whether all broken links of a node lead to gateways that have gone.
func (v *View) missesOnlyGateways(s *pushdapi.Stats) bool {
	gateways := 0
	for i := range s.Links {
		l := &s.Links[i]
		if !l.Silent && l.Carries() {
			continue
		}
		runs := slices.ContainsFunc(v.Nodes, func(n Node) bool { return n.Name == l.Node && n.Stats != nil })
		if runs || v.host(l.Node).State != keeperapi.HostGateway {
			return false
		}
		gateways++
	}
	return gateways > 0
}

// replacementAdvice says how a fleet from pushctl init becomes safe again without a host.
func (v *View) replacementAdvice(name string) string {
	k, h := v.BestKeeper(), v.host(name)
	if h.State == "" || k.LeaderID == "" { // a removal needs a leader
		return ""
	}
	advice := "; if the host will not return, run pushctl nodes remove " + name
	switch {
	case h.Successor != "":
		return advice + ", and " + h.Successor + " takes over"
	case h.State == keeperapi.HostMember && k.LeaderID == k.ID:
		return advice + ", and add a host with pushctl invite"
	}
	return advice
}

func removalsBlocked(v *View) (all []Finding) {
	for _, h := range v.hosts(keeperapi.HostLeaving) {
		if h.Blocked != "" {
			all = append(all, finding("the removal cannot go on: "+h.Blocked+"; to keep the host, run pushctl nodes remove "+h.Name+" --cancel", h.Name))
		}
	}
	return all
}

// unfinishedRemovals also finds the extra keeper that a removal leaves if the keepers have not recorded it.
func unfinishedRemovals(v *View) (risks []string) {
	for _, h := range v.hosts(keeperapi.HostLeaving) {
		risks = append(risks, h.Name+" is leaving the fleet"+when(h.Pending != "", " (%s)", h.Pending)+": to wait until it is removed, run pushctl nodes remove "+h.Name)
	}
	if k := v.BestKeeper(); risks == nil && k != nil && k.Hosts > 0 && len(k.Members) > keeperapi.FleetKeepers {
		return []string{fmt.Sprintf("the removal of a host was not finished, so the fleet has %d keepers instead of %d: "+
			"repeat pushctl nodes remove NAME, or remove its successor; pushctl keeper audit names both", len(k.Members), keeperapi.FleetKeepers)}
	}
	return risks
}

// gatewayTokenWarning is how long before the end of the last join token for gateways the status mentions it.
const gatewayTokenWarning = 14 * 24 * time.Hour

func gatewayTokenEnds(v *View) []string {
	const advice = ": put the output of pushctl invite --gateway into your launch template"
	k := v.BestKeeper()
	switch {
	case k == nil:
	case k.GatewayTokenExpires == 0 && k.UsesGateways:
		return []string{"no further gateway can join, because all their join tokens have expired, were revoked, name only former keepers or predate a restore" + advice}
	case k.GatewayTokenExpires != 0 && int64(k.GatewayTokenExpires-k.NowMS) < gatewayTokenWarning.Milliseconds():
		return []string{"the last join token for gateways expires in " + units.Seconds(float64(k.GatewayTokenExpires-k.NowMS)/1000) + advice}
	}
	return nil
}
