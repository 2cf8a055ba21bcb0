package health

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

const (
	problemTrafficChanged = "traffic_changed"
	problemClientsGone    = "clients_gone"

	// The numbers of steady windows that must precede a change.
	usualPeriods = 60 // on a node without clients; also the longest time that a change is reported
	stopPeriods  = 5  // before publishing stops, so that the end of a short batch does not count
	briefPeriods = 2

	gonePeriods = 18 // for which lost clients are reported, since they may have moved to other nodes
	steadyMin   = 5  // messages in each window

	// TrendLength is the history that Monitor.Restore can use.
	TrendLength = 2 * usualPeriods * window
)

// traffic holds the counts of one window, without test messages.
type traffic struct {
	seconds, published, delivered, absent, duplicate float64

	connections int64 // at its end
	moved       bool  // clients may have gone to other nodes: by a drain, or by the restart after a recorded window
}

func growth(now, then uint64) float64 { return float64(now - min(now, then)) }

// trafficBetween returns the traffic of each application, and that of the node under "".
func trafficBetween(before, s *pushdapi.Stats) map[string]traffic {
	node := traffic{
		seconds:     s.At.Sub(before.At).Seconds(),
		published:   growth(s.Totals.Published+before.CheckPublished, before.Totals.Published+s.CheckPublished),
		delivered:   growth(s.Totals.Delivered+before.CheckDelivered, before.Totals.Delivered+s.CheckDelivered),
		absent:      growth(s.Totals.Absent+before.Totals.Kept, before.Totals.Absent+s.Totals.Kept),
		duplicate:   growth(s.DroppedBy["duplicate"], before.DroppedBy["duplicate"]),
		connections: s.Connections.Total - s.Connections.Handshaking,
		moved:       s.State != "serving" || s.ClosedBy["drain"] > before.ClosedBy["drain"],
	}
	all := map[string]traffic{"": node}
	for i := range min(len(s.Apps), len(before.Apps)) {
		if now, then := &s.Apps[i], &before.Apps[i]; now.Name == then.Name {
			all[now.Name] = traffic{seconds: node.seconds, moved: node.moved, connections: now.Connections,
				published: growth(now.Published, then.Published), delivered: growth(now.Delivered, then.Delivered)}
		}
	}
	return all
}

// useful counts the messages that had a recipient or a replay buffer.
func (t traffic) useful() float64 { return max(0, t.published-t.absent-t.duplicate) }

// stopped is false on a node that still delivers, because its publishers may have moved to another node.
func (t traffic) stopped(usual traffic) bool {
	tenth := t.seconds / usual.seconds / 10
	return t.published <= tenth*usual.published && t.delivered <= tenth*usual.delivered
}

// misdirected requires that both the rate and the share of useful messages fall. A campaign to offline users lowers
// only the share.
func (t traffic) misdirected(usual traffic) bool {
	return t.useful() < 0.6*usual.useful()*min(t.seconds/usual.seconds, t.published/usual.published)
}

// trend is recent traffic, the oldest window first.
type trend []traffic

func (t trend) with(next traffic) trend { return append(t[max(0, len(t)-2*usualPeriods):], next) }

func (t trend) every(holds func(traffic) bool) bool {
	return !slices.ContainsFunc(t, func(p traffic) bool { return !holds(p) })
}

// extendLast adds the unfinished window to the last one, because it is too short to be judged alone.
func (t trend) extendLast(current traffic) trend {
	if len(t) == 0 {
		return nil
	}
	last := len(t) - 1
	return append(t[:last:last], trend{t[last], current}.sum())
}

func (t trend) sum() (sum traffic) {
	for _, p := range t {
		sum = traffic{sum.seconds + p.seconds, sum.published + p.published, sum.delivered + p.delivered,
			sum.absent + p.absent, sum.duplicate + p.duplicate, p.connections, sum.moved || p.moved}
	}
	return sum
}

// change returns a message if steady traffic has turned faulty. A fault that outlasts the steady time is the new normal.
func (t trend) change(clientsMin int64) string {
	steady := 0
	for i := 0; i < len(t)-2; i++ {
		steady++
		if t[i].useful() < steadyMin {
			steady = 0
		}
		after := t[i+2:] // the window in which the change began is mixed
		hasClients := max(t[i].connections, t[len(t)-1].connections) >= clientsMin
		if steady < briefPeriods || steady < usualPeriods && !hasClients || len(after) > min(max(steady, stopPeriods), usualPeriods) {
			continue
		}
		if fault := after.faultAfter(t[i+1-min(steady, stopPeriods) : i+1]); fault != "" {
			return fault
		}
	}
	return ""
}

// faultAfter compares with the weakest of the steady windows, so that the end of a burst is no fault.
func (t trend) faultAfter(steady trend) string {
	usual := slices.MinFunc(steady, func(a, b traffic) int { return cmp.Compare(a.useful(), b.useful()) })
	stopped := len(steady) >= stopPeriods && t.every(func(p traffic) bool { return p.stopped(usual) })
	if !stopped && !t.every(func(p traffic) bool { return p.misdirected(usual) }) {
		return ""
	}
	now := t.sum()
	expected := usual.useful() * now.seconds / usual.seconds
	if expected-now.useful() < 4*math.Sqrt(expected) { // within four standard deviations of random arrivals
		return ""
	}
	var fault string
	switch {
	case now.moved && now.connections < spreadMin: // the publishers have left a drained node too
		return ""
	case stopped:
		fault = "almost no messages are published or delivered; check the back end and its way to the server API"
	case now.duplicate > now.absent:
		fault = units.Percent(100*min(1, now.duplicate/now.published)) + " of the messages are duplicates; check the message IDs that the back end sends"
	case 3*now.connections < 2*usual.connections:
		fault = fmt.Sprintf("connections fell from %s to %s, and messages miss their users; run pushctl check URL", units.Count(usual.connections), units.Count(now.connections))
	default:
		fault = units.Percent(100*min(1, now.absent/now.published)) + " of the messages are for absent users; check the user and group names that the back end sends"
	}
	return fmt.Sprintf("after steady traffic of %s, %s", units.Rate(usual.published/usual.seconds), fault)
}

// clientsGone returns a message if at least half of the steady connections have closed within 20 s, and stay away.
func (t trend) clientsGone(clientsMin int64) string {
	for i := len(t) - 3; i >= max(briefPeriods, len(t)-gonePeriods); i-- {
		usual := min(t[i].connections, t[i-1].connections, t[i-2].connections)
		gone := func(p traffic) bool {
			lost := usual - p.connections
			return lost >= max(clientsMin, p.connections) && lost >= min(affectedMin, 2*p.connections) // a handful can halve by chance
		}
		if t[i+2:].every(gone) && gone(t[len(t)-2]) && !t[i:].sum().moved && !t[i+1:].recovering(usual) {
			return fmt.Sprintf("connections fell from %s to %s, and the clients have not returned to this node; check the load balancer's connection limit, and test DNS and the firewall with pushctl check URL",
				units.Count(usual), units.Count(t[len(t)-1].connections))
		}
	}
	return ""
}

// recovering reports whether clients are coming back. A load balancer need not give the node its former share.
func (t trend) recovering(usual int64) bool {
	lowest := slices.MinFunc(t, func(a, b traffic) int { return cmp.Compare(a.connections, b.connections) })
	return 5*(t[len(t)-1].connections-lowest.connections) >= usual
}

// trends holds the trend of each application, and that of the node under "".
type trends map[string]trend

func (all trends) with(window map[string]traffic) trends {
	next := trends{}
	for app, t := range window {
		next[app] = all[app].with(t)
	}
	return next
}

// problems returns the problems of the node before those of its applications.
func (all trends) problems(current map[string]traffic, clientsMin int64) (found []pushdapi.Problem) {
	for _, app := range slices.Sorted(maps.Keys(current)) {
		add := func(code, message string) {
			if message != "" {
				found = append(found, pushdapi.Problem{Code: code, Message: when(app != "", "%s: ", app) + message})
			}
		}
		t := all[app].extendLast(current[app])
		add(problemTrafficChanged, t.change(clientsMin))
		add(problemClientsGone, t.clientsGone(clientsMin))
	}
	return found
}
