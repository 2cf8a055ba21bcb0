package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// View is everything that one round of requests found out about a fleet.
type View struct {
	Now     time.Time // by the observer's clock
	Nodes   []Node
	Keepers []Keeper // those that answered
	// KeepersErr is why no keeper answered, if the observer was told where they are.
	KeepersErr string
	// KeepersRefusal is why keepers that run refused the observer, usually because of its token.
	KeepersRefusal string
	Leaderless     bool     // a keeper refused because it has no leader
	Unseen         []string // what the observer already knows that it cannot see
}

// Exchange is when a request was sent and when its response arrived, by the observer's clock.
type Exchange struct{ Sent, Received time.Time }

// Node is one node's response, or its absence.
type Node struct {
	Name  string
	Stats *pushdapi.Stats // nil if the node did not answer
	Exchange
	Err string // why it did not answer
	// Alive is set for a node without Stats that is known to run: the fault is on the observer's side.
	Alive    bool
	LastSeen time.Time // by the keepers; zero if not known
	// Dead is set if the keepers list the node as dead, as pushctl nodes then does.
	Dead bool
	// TooOld is the refusal of a running node whose release cannot run in this fleet, or nil.
	TooOld error
	// ExhaustedQuota comes from the keepers, because a starved node sends heartbeats when it can no longer answer.
	ExhaustedQuota float64
}

// Keeper is one keeper's response.
type Keeper struct {
	Status *keeperapi.Status
	Exchange
}

// Finding is a problem and the nodes or keepers that have it. If several have it, Message is that of the first.
type Finding struct {
	pushdapi.Problem
	Where []string `json:"where,omitempty"`

	Effect   bool   `json:"effect,omitempty"`    // it is an effect on users, and part of an Impact
	CausedBy string `json:"caused_by,omitempty"` // the code of the problem that it likely follows from
	// Changes are the events that may have caused it, the most likely first. Judge leaves them empty.
	Changes []timeline.Entry `json:"changes,omitempty"`
}

func finding(message string, where ...string) Finding {
	return Finding{Problem: pushdapi.Problem{Message: message}, Where: where}
}

// answered returns the stats of the nodes that answered.
func (v *View) answered() (all []*pushdapi.Stats) {
	for i := range v.Nodes {
		if s := v.Nodes[i].Stats; s != nil {
			all = append(all, s)
		}
	}
	return all
}

// relayed returns the problems of the nodes that did not answer, as far as other nodes or the keepers know them.
func (v *View) relayed() (all []*pushdapi.Stats) {
	silent := map[string]bool{}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Stats == nil && n.ExhaustedQuota > 0 {
			s := &pushdapi.Stats{Node: n.Name, HealthInput: pushdapi.HealthInput{ExhaustedQuota: n.ExhaustedQuota}}
			s.Problems = Evaluate(s)
			all = append(all, s)
			continue
		}
		silent[n.Name] = n.Stats == nil
	}
	for _, s := range v.answered() {
		if n := s.Neighbor; n != nil && silent[n.Node] {
			delete(silent, n.Node)
			all = append(all, &pushdapi.Stats{Node: n.Node, At: n.At, Problems: n.Problems})
		}
	}
	return all
}

// sessionSettled is how long a node's session must have been as it is, before the keepers' list is compared with it.
// The list is read before the node is, and a node that has just started needs a moment to connect.
const sessionSettled = 5 * time.Second

// listedAsDead returns the problem keeper_lost for each node that responds and does not report that problem,
// although the keepers list the node as dead.
func (v *View) listedAsDead() (all []*pushdapi.Stats) {
	for _, n := range v.Nodes {
		if !n.Dead || n.Stats == nil || n.Stats.Follow.Since < sessionSettled.Seconds() || Has(n.Stats, problemKeeperLost) {
			continue
		}
		lost := pushdapi.Problem{Code: problemKeeperLost, Message: "the node responds, but the keepers get no heartbeat from it, so changes to knobs, tokens and nodes may not arrive"}
		ruleOf(Rules(), lost.Code).describe(&lost)
		all = append(all, &pushdapi.Stats{Node: n.Stats.Node, Problems: []pushdapi.Problem{lost}})
	}
	return all
}

// BestKeeper returns the best-informed keeper's status, or nil.
func (v *View) BestKeeper() (best *keeperapi.Status) {
	for _, k := range v.Keepers {
		if s := k.Status; best == nil || best.LeaderID == "" && s.LeaderID != "" || s.LeaderID == s.ID && s.Term >= best.Term {
			best = s
		}
	}
	return best
}

// Compare returns the problems that no node can see by itself, the most serious first.
func Compare(v *View) (all []Finding) {
	for _, r := range Rules() {
		if r.fleet == nil {
			continue
		}
		for _, f := range r.fleet(v) {
			r.describe(&f.Problem)
			all = append(all, f)
		}
	}
	sortBySeverity(all, func(f *Finding) *pushdapi.Problem { return &f.Problem })
	return all
}

// findings returns all problems of the fleet. Nodes with the same problem share one finding, and
// start times are converted to the observer's clock.
func findings(v *View) []Finding {
	all, rules := append(incidentFindings(v), Compare(v)...), Rules()
	at := map[string]int{}
	assessed := v.assessed() != nil
	for _, s := range slices.Concat(v.answered(), v.relayed(), v.listedAsDead()) {
		for _, p := range s.Problems {
			// A node repeats the fleet's incidents.
			if r := ruleOf(rules, p.Code); r != nil && r.OfImpact() && assessed {
				continue
			}
			if p.Code == "link_down" && v.missesOnlyGateways(s) {
				continue
			}
			if !p.Since.IsZero() {
				p.Since = v.Now.Add(p.Since.Sub(s.At))
			}
			i, ok := at[p.Code]
			if !ok {
				i, at[p.Code] = len(all), len(all)
				all = append(all, Finding{Problem: p})
			}
			f := &all[i]
			f.Where, f.NotReady = append(f.Where, s.Node), f.NotReady || p.NotReady
			if f.Since.IsZero() || !p.Since.IsZero() && p.Since.Before(f.Since) {
				f.Since = p.Since
			}
		}
	}
	for i := range all {
		if f := &all[i]; f.Code == problemLoginsWaiting && pushdapi.FleetLogins(v.answered()).Waiting() > 0 {
			f.Message = describeLogins(pushdapi.FleetLogins(v.answered()))
		} else if len(f.Where) > 0 && len(v.Nodes) > 1 && asksOneNode(f.Next) {
			f.Next += " --node " + pushdapi.Quote(f.Where[0])
		}
	}
	sortBySeverity(all, func(f *Finding) *pushdapi.Problem { return &f.Problem })
	markCauses(all)
	return all
}

// asksOneNode reports whether a command should be pointed at the node that has the problem.
func asksOneNode(command string) bool {
	words := strings.Fields(command)
	return len(words) > 1 && slices.Contains([]string{"stats", "top", "pprof", "rec", "undrain", "tee"}, words[1])
}

// outsideFleet finds the nodes that the keepers have recorded, but that take no part in the fleet's messages.
func outsideFleet(v *View) []Finding {
	byFleet := map[string][]string{}
	for _, s := range v.answered() {
		if !s.Shadow && s.Follow.Mode == pushdapi.FollowKeepers {
			byFleet[s.Fleet] = append(byFleet[s.Fleet], s.Node)
		}
	}
	if byFleet[pushdapi.FleetOn] == nil || byFleet[pushdapi.FleetOff] == nil {
		return nil
	}
	return []Finding{finding("the node is recorded in the fleet, but runs with --fleet off, so it exchanges no messages with the other nodes; remove that setting and restart it", byFleet[pushdapi.FleetOff]...)}
}

func nodesDown(v *View) []Finding {
	tooOld := v.tooOld()
	if len(v.Nodes)+len(tooOld) == 0 && len(v.Keepers) > 0 && len(v.Unseen) == 0 && !soleKeeperStarts(v) {
		return []Finding{finding("the keepers list no node, so clients cannot connect; start pushd, or see journalctl -u pushd")}
	}
	var f Finding
	advice := "clients must use other nodes"
	if !slices.ContainsFunc(v.Nodes, func(n Node) bool { return n.Stats != nil || n.Alive }) {
		advice = "no node is left for the clients, so start one, and read why they ended with journalctl -u pushd"
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Stats != nil || n.Alive || tooOld[n.Name] != nil || v.host(n.Name).State == keeperapi.HostGateway {
			continue
		}
		if f.Where = append(f.Where, n.Name); f.Message == "" {
			f.Message, f.Since = fmt.Sprintf("not responding (%s); %s", n.Err, advice)+v.replacementAdvice(n.Name), n.LastSeen
		}
	}
	if f.Where == nil {
		return nil
	}
	return []Finding{f}
}

// allDrained stays silent if a node that was not seen may take the clients.
func allDrained(v *View) []Finding {
	var drained []string
	for _, s := range v.answered() {
		if s.Shadow {
			continue
		}
		if s.State != "draining" {
			return nil
		}
		drained = append(drained, s.Node)
	}
	if drained == nil || !v.complete() {
		return nil
	}
	return []Finding{finding("every node is drained, so no node is ready for clients", drained...)}
}

// complete reports whether all nodes have answered, including those that are known only from links.
func (v *View) complete() bool {
	all := v.answered()
	return len(all) == len(v.Nodes) && !slices.ContainsFunc(all, func(s *pushdapi.Stats) bool { return len(s.Links) >= len(all) })
}

func keepersUnreachable(v *View) []Finding {
	if v.KeepersErr == "" || soleKeeperStarts(v) || slices.ContainsFunc(v.answered(), func(s *pushdapi.Stats) bool { return s.Follow.Connected }) {
		return nil
	}
	return []Finding{finding(fmt.Sprintf("no keeper is responding (%s); %s", v.KeepersErr, withoutKeepers(v)))}
}

func noLeader(v *View) []Finding {
	if k := v.BestKeeper(); k == nil && !v.Leaderless || k != nil && k.LeaderID != "" || soleKeeperStarts(v) {
		return nil
	}
	return []Finding{finding("the keepers have no leader; " + withoutKeepers(v))}
}

// soleKeeperStarts reports whether the only keeper has just started, as in a live upgrade of its node. It needs no
// other member to elect itself.
func soleKeeperStarts(v *View) bool {
	const electionMax = 10 * time.Second
	if k := v.BestKeeper(); k != nil {
		return len(k.Members) <= 1 && k.Embedded && k.UptimeMS < electionMax.Milliseconds()
	}
	nodes := v.answered()
	return len(nodes) == 1 && nodes[0].Follow.Mode == pushdapi.FollowEmbedded && nodes[0].ProcessSeconds > 0 && nodes[0].ProcessSeconds < electionMax.Seconds()
}

// withoutKeepers claims that messages flow only if a node is ready.
func withoutKeepers(v *View) string {
	return when(slices.ContainsFunc(v.answered(), (*pushdapi.Stats).Ready), "messages flow, but ") + "knobs and tokens cannot be changed and nodes cannot join"
}

func keepersDown(v *View) []Finding {
	k := v.BestKeeper()
	if k == nil {
		return nil
	}
	var f Finding
	var addresses []string
	voters, down := 0, 0
	for _, m := range k.Members {
		failing := m.Known && !m.OK
		if failing {
			addresses = append(addresses, m.Address)
			f.Where, f.Since = append(f.Where, m.ID), v.Now.Add(m.SinceMS.Go().Sub(k.NowMS.Go()))
		}
		if failing && m.SinceMS == 0 {
			f.Since = time.Time{}
		}
		if m.Voter {
			if voters++; failing {
				down++
			}
		}
	}
	if f.Where == nil {
		return nil
	}
	f.Message = "not responding to the leader (stopped, or " + Names(addresses) + " is blocked)" + when(down >= (voters-1)/2, "; one more failure loses the majority")
	if 2*down < voters { // a removal needs the majority
		f.Message += v.replacementAdvice(f.Where[0])
	}
	return []Finding{f}
}

func keeperDiskLow(v *View) (all []Finding) {
	free := map[string]uint64{}
	if k := v.BestKeeper(); k != nil {
		for _, m := range k.Members {
			free[m.ID] = m.DiskFree
		}
	}
	for _, k := range v.Keepers {
		free[k.Status.ID] = k.Status.DiskFree
	}
	for _, id := range slices.Sorted(maps.Keys(free)) {
		if free[id] != 0 && free[id] < keeperapi.DiskLow {
			all = append(all, finding(fmt.Sprintf("only %s of disk space is free, and a keeper with a full disk cannot accept changes", units.Bytes(free[id])), id))
		}
	}
	return all
}

func onKeeperCertificates(checks ...certificateCheck) func(*View) []Finding {
	return func(v *View) (all []Finding) {
		for _, k := range v.Keepers {
			if message := checkCertificates(k.Status.Certificates, k.Status.NowMS.Go(), checks...); message != "" {
				all = append(all, finding(message, k.Status.ID))
			}
		}
		return all
	}
}

// clock bounds how far a process's clock is ahead of the observer's.
type clock struct {
	name        string
	least, most time.Duration
}

func (c clock) middle() time.Duration { return c.least + (c.most-c.least)/2 }

// clocks returns the clocks of all nodes and keepers, and the median as the reference. The
// observer's own clock only decides between two medians.
func clocks(v *View) (all []clock, reference clock) {
	add := func(name string, at time.Time, e Exchange) {
		all = append(all, clock{name, at.Sub(e.Received), at.Sub(e.Sent)})
	}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Stats != nil {
			add(n.Stats.Node, n.Stats.At, n.Exchange)
		}
	}
	for _, k := range v.Keepers {
		add(k.Status.ID, k.Status.NowMS.Go(), k.Exchange)
	}
	if len(all) == 0 {
		return nil, clock{}
	}
	sorted := slices.SortedFunc(slices.Values(all), func(a, b clock) int { return cmp.Compare(a.middle(), b.middle()) })
	low, high := sorted[(len(all)-1)/2], sorted[len(all)/2]
	if low.middle().Abs() < high.middle().Abs() {
		return all, low
	}
	return all, high
}

func clockSkew(v *View) (found []Finding) {
	all, reference := clocks(v)
	for _, c := range all {
		if c.least-reference.most <= SkewMax && reference.least-c.most <= SkewMax { // a slow response is not skew
			continue
		}
		off, direction := c.middle()-reference.middle(), "ahead of"
		if off < 0 {
			direction = "behind"
		}
		found = append(found, finding(fmt.Sprintf("the clock is %s %s the fleet's, so tokens and messages expire at the wrong time; check NTP on that host",
			units.Seconds(off.Abs().Seconds()), direction), c.name))
	}
	return found
}

// Difference is a start setting that is not the same on all nodes.
type Difference struct {
	Setting string              `json:"setting"`
	Nodes   map[string][]string `json:"nodes"` // by value; "" is the default
}

// differences compares the start settings of the nodes that report them. Shadows are meant to differ.
func differences(v *View) (all []Difference) {
	nodes := slices.DeleteFunc(v.answered(), func(s *pushdapi.Stats) bool { return s.Settings == nil || s.Shadow })
	names := map[string]string{}
	for _, s := range nodes {
		maps.Copy(names, s.Settings)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		d := Difference{name, map[string][]string{}}
		for _, s := range nodes {
			value := s.Settings[name]
			if strings.Contains(value, "://") { // a node of release 0.9.0 shows the path
				value = redact.Webhook(value)
			}
			d.Nodes[value] = append(d.Nodes[value], s.Node)
		}
		own := func(s *pushdapi.Stats) bool { return s.Settings[name] != "" && !slices.Contains(s.FleetSettings, name) }
		if len(d.Nodes) > 1 && slices.ContainsFunc(nodes, own) {
			all = append(all, d)
		}
	}
	return all
}

// byCount returns the keys of groups, the key of the largest group first.
func byCount(groups map[string][]string) []string {
	return slices.SortedFunc(maps.Keys(groups), func(a, b string) int { return cmp.Or(len(groups[b])-len(groups[a]), cmp.Compare(a, b)) })
}

// Values returns the values of the setting, the most common first.
func (d *Difference) Values() []string { return byCount(d.Nodes) }

func settingsDiffer(v *View) []Finding {
	var settings, odd []string
	for _, d := range differences(v) {
		settings = append(settings, d.Setting)
		for _, value := range d.Values()[1:] {
			odd = append(odd, d.Nodes[value]...)
		}
	}
	if settings == nil {
		return nil
	}
	slices.Sort(odd)
	return []Finding{finding(fmt.Sprintf("start settings differ from those of other nodes (%s), so behavior depends on which node a client reaches", Names(settings)), slices.Compact(odd)...)}
}

// versions returns the nodes by version, and a description such as "1.1.0 on 11, 1.0.0 on 1".
func versions(v *View) (nodes map[string][]string, text string) {
	nodes = map[string][]string{}
	for _, s := range v.answered() {
		nodes[s.Version] = append(nodes[s.Version], s.Node)
	}
	var parts []string
	for _, version := range byCount(nodes) {
		parts = append(parts, fmt.Sprintf("%s on %d", version, len(nodes[version])))
	}
	return nodes, Names(parts)
}

// sinceLastStart is the time since any node was started or upgraded. At least one node must have responded.
func sinceLastStart(v *View) time.Duration {
	age := func(s *pushdapi.Stats) float64 { return cmp.Or(s.ProcessSeconds, s.UptimeSeconds) }
	return time.Duration(age(slices.MinFunc(v.answered(), func(a, b *pushdapi.Stats) int { return cmp.Compare(age(a), age(b)) })) * 1e9)
}

// mixedVersions stays silent while an upgrade makes progress.
func mixedVersions(v *View) []Finding {
	nodes, text := versions(v)
	if len(nodes) < 2 {
		return nil
	}
	idle := sinceLastStart(v)
	if idle <= MixedMax {
		return nil
	}
	f := finding("an upgrade was left unfinished (" + text + ")")
	f.Since = v.Now.Add(-idle)
	return []Finding{f}
}
