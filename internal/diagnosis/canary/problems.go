package canary

import (
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
)

// problemLastsSeconds is how long a problem must last. A burst of logins, or one of messages, is over sooner.
const problemLastsSeconds = 15

// ProblemsOf returns the problems of a node.
func ProblemsOf(s *pushdapi.Stats) (all []keeperapi.Problem) {
	for _, p := range s.Problems {
		all = append(all, keeperapi.Problem{Code: p.Code, Message: fmt.Sprintf("%.300s", p.Message), Seconds: s.At.Sub(p.Since).Seconds()})
	}
	return all
}

// family returns what a problem threatens. The problems of one family turn into each other, as when a node that is no
// longer full has a queue of logins. It returns "" for a problem that counts only by the users whom it hurts, because
// its cause is a busy machine, another node or the change's own progress.
func family(code string) string {
	switch code {
	case "listener_failing", "logins_waiting", "handshake_backlog", "connections_full", "descriptors_low", "certificate_expired", "certificate_name":
		return "logins"
	case "memory_low", "message_memory_low", "crash_loop":
		return "memory"
	case "cpu_throttled", "cpu_short", "stalled", "loop_silent", "link_slow", "store_slow", "link_down", "store_degraded":
		return ""
	}
	for _, r := range health.Rules() {
		if r.Code == code && (r.OfImpact() || slices.Contains([]string{health.Keepers, health.Config, health.Operations}, r.Component)) {
			return ""
		}
	}
	return code
}

// isStarved reports whether a node lacks CPU time, which also makes its logins wait and its checks fail.
func (n *Node) isStarved() bool {
	return slices.ContainsFunc(n.Problems, func(p keeperapi.Problem) bool {
		return slices.Contains([]string{"cpu_throttled", "cpu_short", "stalled", "loop_silent"}, p.Code)
	})
}

func hasFamily(problems []keeperapi.Problem, name string) bool {
	return slices.ContainsFunc(problems, func(p keeperapi.Problem) bool { return family(p.Code) == name })
}

// judgeProblems looks for a problem that a changed node did not have before, and that no unchanged node has.
func (v *Verdict) judgeProblems(nodes []Node) {
	shared := map[string]bool{"": true}
	for _, n := range nodes {
		for _, p := range n.Problems {
			shared[family(p.Code)] = shared[family(p.Code)] || !n.Changed
		}
	}
	for _, n := range nodes {
		for _, p := range n.Problems {
			switch name := family(p.Code); {
			case shared[name] || hasFamily(n.ProblemsBefore, name):
			case p.Seconds < problemLastsSeconds || name != "memory" && n.isStarved() || followsOther(name, &n, nodes):
				v.Obscured = true
			default:
				v.Node, v.Harm = n.Name, "new problem "+p.Code+": "+p.Message
				return
			}
		}
	}
}

// followsOther reports whether a node's problem spares all changed nodes that lack one of its other rollouts.
func followsOther(name string, n *Node, nodes []Node) bool {
	return slices.ContainsFunc(n.Others, func(id string) bool {
		without := slices.DeleteFunc(slices.Clone(nodes), func(o Node) bool { return !o.Changed || slices.Contains(o.Others, id) })
		return len(without) > 0 && !slices.ContainsFunc(without, func(o Node) bool { return hasFamily(o.Problems, name) })
	})
}
