package health

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// listenerFailing needs an earlier success, because a firewall may admit only a load balancer to a client port. A
// backlog of logins shows that the port works.
func listenerFailing(s, _ *pushdapi.Stats) string {
	if hasLoginBacklog(s) {
		return ""
	}
	for _, c := range s.Checks {
		if c.Failures > pushdapi.CheckFailuresMax && !c.Verified.IsZero() {
			return fmt.Sprintf("the client address %s no longer delivers test messages to %s: %s", c.Listener, c.By, c.Error)
		}
	}
	return ""
}

func loginsUnconfirmed(s, _ *pushdapi.Stats) string {
	return when(s.SilentOwner != "", "%s does not confirm test subscriptions in time, so logins wait and may miss messages", s.SilentOwner)
}

// verified reports whether each checked listener has delivered its last test message, to the node itself if no
// other node has ever reached it.
func verified(s *pushdapi.Stats) bool {
	for _, c := range s.Checks {
		delivers := func(o pushdapi.ListenerCheck) bool { return o.Listener == c.Listener && o.Failures == 0 }
		if c.Failures > 0 && (!c.Verified.IsZero() || !slices.ContainsFunc(s.Checks, delivers)) {
			return false
		}
	}
	return len(s.Checks) > 0
}

// checkedNodes returns the nodes that are meant to accept clients.
func checkedNodes(v *View) []*pushdapi.Stats {
	return slices.DeleteFunc(slices.Clone(v.answered()), func(s *pushdapi.Stats) bool { return s.Shadow || s.State == "draining" || len(s.Clients) == 0 })
}

func unverified(v *View) (nodes []string) {
	for _, s := range checkedNodes(v) {
		if !verified(s) {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

func sumChecks(v *View) string {
	nodes, missing := checkedNodes(v), unverified(v)
	var local []string
	for _, s := range nodes {
		byPeer := func(c pushdapi.ListenerCheck) bool { return c.By != s.Node && c.Failures == 0 }
		if len(s.Links) > 0 && verified(s) && !slices.ContainsFunc(s.Checks, byPeer) {
			local = append(local, s.Node)
		}
	}
	if len(nodes) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %s delivered a test message", len(nodes)-len(missing), units.Plural(len(nodes), "node")) +
		when(local != nil, "; not reached from another node: %s", Names(local)) +
		when(missing != nil, "; delivery is unverified on %s: run pushctl check", Names(missing)) + sumTestLogins(v)
}

// testLogins returns the URLs whose latest test login has passed, or those where it has failed.
func testLogins(v *View, passed bool) []string {
	impact := v.assessed()
	if impact == nil || staleAssessment(v) != nil {
		return nil
	}
	var urls []string
	for _, url := range slices.Sorted(maps.Keys(impact.TestLogins)) {
		if impact.TestLogins[url] == passed {
			urls = append(urls, url)
		}
	}
	return urls
}

func sumTestLogins(v *View) string {
	passed, failed := testLogins(v, true), testLogins(v, false)
	return when(failed != nil, "; the last test login failed at %s", Names(failed)) +
		when(passed != nil, "; a test login passed at %s", Names(passed))
}
