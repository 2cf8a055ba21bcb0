package api

import (
	"net/http"
	"runtime"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/internal/system/daemon"
	"github.com/pushfleet/pushfleet/keeper/state"
	"github.com/pushfleet/pushfleet/keeper/store"
)

// metrics serves this member's page, whether it leads or not.
func (s *Server) metrics(w http.ResponseWriter, _ *http.Request, _ identity) error {
	p := prom.New(&s.floor)
	s.Metrics(p)
	if st := s.cfg.Member.Status(); !st.Embedded { // the process is somebody else's, and tells of itself
		p.Process(s.began)
		p.Runtime()
		p.Counter("keeper_log_lines_lost_total", "Lines of the process's log that were dropped because their reader was blocked, or whose write failed.", float64(daemon.LossOf(s.cfg.Log).Total))
	}
	w.Header().Set("Content-Type", prom.ContentType)
	w.Write(p.Bytes())
	return nil
}

// Metrics writes the keeper_… families. Their number is bounded, whatever
// nodes, knobs and members there are.
func (s *Server) Metrics(p *prom.Page) {
	st, f := s.cfg.Member.Status(), s.cfg.Stats()
	memberMetrics(p, &st, &f)
	logMetrics(p, &st, &f)
	p.Histogram("keeper_proposal_seconds", "Time from proposing a command until it is applied.",
		s.cfg.Proposals(), hist.LatencyBounds())
	s.fleetMetrics(p)
	stateMetrics(p, s.cfg.State.Sums(), s.cfg.Now())
	s.requestMetrics(p)
}

func memberMetrics(p *prom.Page, st *keeperapi.Status, f *store.Stats) {
	uptime := float64(st.UptimeMS) / 1e3
	p.Info("keeper_build_info", "Always 1; the labels identify the build.", "version", st.Version, "go", runtime.Version())
	p.Flag("keeper_embedded", "1 if the keeper is embedded in pushd.", st.Embedded)
	p.Gauge("keeper_uptime_seconds", "Time since the keeper started.", uptime)
	p.Flag("keeper_leader", "1 if this keeper is the leader.", st.Role == "leader")
	p.Flag("keeper_has_leader", "1 while this keeper knows a leader.", st.LeaderID != "")
	p.Gauge("keeper_term", "Raft term, which increases with each election.", float64(st.Term))
	p.Counter("keeper_elections_total", "Times that this keeper became the leader.", float64(f.Elections))
	contact := f.LastContact.Seconds()
	if f.LastContact < 0 { // never since the start
		contact = uptime
	}
	p.Gauge("keeper_leader_contact_seconds", "Time since the last contact with the leader; 0 on the leader itself.", contact)
	members := map[string]float64{}
	for _, m := range st.Members {
		members[memberState(&m)]++
	}
	p.Family("keeper_members", "gauge", "Keepers by state; only the leader knows the states.")
	for _, word := range []string{"ok", "failing", "unknown"} {
		p.Sample(prom.Series("keeper_members", "state", word), members[word])
	}
}

func memberState(m *keeperapi.Member) string {
	switch {
	case m.OK:
		return "ok"
	case m.Known:
		return "failing"
	}
	return "unknown"
}

func logMetrics(p *prom.Page, st *keeperapi.Status, f *store.Stats) {
	p.Gauge("keeper_revision", "Revision of the replicated state.", float64(st.Revision))
	p.Gauge("keeper_values_revision", "Revision of the last knob change; a node at this revision is up to date.", float64(st.ValuesRevision))
	p.Counter("keeper_commits_total", "Log entries known to be committed since the cluster was created.", float64(st.Committed))
	p.Gauge("keeper_log_index", "Index of the last log entry.", float64(st.LogIndex))
	p.Gauge("keeper_applied_index", "Index of the last applied log entry.", float64(f.Applied))
	p.Gauge("keeper_snapshot_index", "Index of the last entry in the newest snapshot.", float64(st.SnapshotIndex))
	p.Counter("keeper_log_appends_total", "Writes to the log, each with its fsync.", float64(f.Appends))
	p.Counter("keeper_log_append_failures_total", "Writes to the log that failed.", float64(f.AppendsFailed))
	p.Counter("keeper_log_entries_total", "Entries written to the log.", float64(f.Entries))
	p.Counter("keeper_log_append_seconds_total", "Total time spent writing the log, mostly in fsync.", f.AppendTime.Seconds())
	p.Flag("keeper_disk_waiting", "1 while the keeper cannot write to its disk and takes no part in the cluster.", f.DiskWaits)
	p.Gauge("keeper_disk_free_bytes", "Free disk space in the state directory.", float64(f.DiskFree))
	p.Gauge("keeper_proposals_in_flight", "Commands that are proposed but not yet committed.", float64(f.InFlight))
}

// fleetMetrics are of the nodes. Only the leader has sessions, hence only it
// knows of drift, and of acknowledgements at once.
func (s *Server) fleetMetrics(p *prom.Page) {
	c := s.counts()
	p.Family("keeper_nodes", "gauge", "Nodes, by liveness and by whether they have applied their knobs.")
	for _, one := range []struct {
		word string
		n    int
	}{{"current", c.Current}, {"behind", c.Behind}, {"nacked", c.Nacked}, {"dead", c.Dead}} {
		p.Sample(prom.Series("keeper_nodes", "state", one.word), float64(one.n))
	}
	p.Gauge("keeper_nodes_alive", "Nodes with a lease; the sum of keeper_nodes excluding dead nodes.", float64(c.Alive))
	drift := 0
	for _, n := range s.cfg.Sessions.Seen() {
		drift += len(n.Drift)
	}
	p.Gauge("keeper_drift_knobs", "Knobs that differ from their intended value, summed over the connected nodes.", float64(drift))
	status := s.cfg.Member.Status()
	if len(status.FormerRunning) > 0 || status.RestoredAt != "" {
		p.Flag("keeper_second_fleet", "1 while a restored fleet and hosts from before the restore both run.", true)
	}
	if status.UsesGateways {
		p.Gauge("keeper_gateway_token_expires_timestamp_seconds", "When the last usable join token for gateways expires; 0 if there is none.", float64(status.GatewayTokenExpires)/1000)
	}
	renewal := status.ACME
	if renewal != nil && len(renewal.Domains) > 0 {
		p.Flag("keeper_acme_failing", "1 if the last order of a certificate for the fleet's domain failed.", renewal.Error != "")
	}
	p.Gauge("keeper_sessions", "Nodes with a session on this keeper.", float64(s.cfg.Sessions.Len()))
	p.Gauge("keeper_watchers", "Open watch streams on this keeper, not counting node sessions.", float64(s.Watchers()))
}

func stateMetrics(p *prom.Page, sums state.Sums, now keeperapi.Time) {
	since := func(t keeperapi.Time) float64 {
		if t == 0 {
			return 0
		}
		return max(0, float64(now-t)/1e3)
	}
	p.Family("keeper_values", "gauge", "Knob values that are set, by layer; the canary layer belongs to rollouts.")
	for _, layer := range []keeperapi.Layer{keeperapi.LayerFleet, keeperapi.LayerGroup, keeperapi.LayerNode} {
		p.Sample(prom.Series("keeper_values", "layer", string(layer)), float64(sums.Values[layer]))
	}
	p.Gauge("keeper_values_temporary", "Values with a deadline.", float64(sums.Temporary))
	p.Gauge("keeper_node_value_oldest_seconds", "Age of the oldest value that is set for one node only, without a deadline.", since(sums.NodeValue))
	p.Gauge("keeper_rollouts_running", "Running rollouts.", float64(sums.Rollouts))
	p.Gauge("keeper_rollout_oldest_seconds", "Age of the oldest running rollout, 0 if there is none.", since(sums.Rollout))
	p.Gauge("keeper_rollout_overdue_seconds", "Longest time that a rollout has stayed at a step after its soak time.", since(sums.Soaked))
	p.Gauge("keeper_freezes", "Active knob freezes.", float64(sums.Freezes))
	p.Gauge("keeper_tokens", "Number of API tokens.", float64(sums.Tokens))
}

const (
	resultOK    = "ok"
	resultOther = "other" // a code that nobody declared
)

// requestResults are the values of the label result: ok, and the codes of
// errors.
func requestResults() []string {
	out := []string{resultOK}
	for _, c := range []keeperapi.Code{
		keeperapi.CodeVersion, keeperapi.CodeMalformed, keeperapi.CodeTooLong, keeperapi.CodeTooMany,
		keeperapi.CodeUnknownKnob, keeperapi.CodeSyntax, keeperapi.CodeRange, keeperapi.CodeScope,
		keeperapi.CodeUnknownNode, keeperapi.CodeSchema, keeperapi.CodeRevision, keeperapi.CodeFrozen,
		keeperapi.CodeReason, keeperapi.CodeRollout, keeperapi.CodeSoaking, keeperapi.CodeHistory,
		keeperapi.CodeReused, keeperapi.CodeExists, keeperapi.CodeUnknownName, keeperapi.CodePreflight,
		keeperapi.CodeGuard, keeperapi.CodeNotLeader, keeperapi.CodeNoLeader, keeperapi.CodeUnknownState,
		keeperapi.CodeBusy, keeperapi.CodeToken, keeperapi.CodeRole, keeperapi.CodeCrossOrigin, keeperapi.CodeNotFound,
		keeperapi.CodeMethod, keeperapi.CodeTimeout, keeperapi.CodeFailed,
		keeperapi.CodeInvitation, keeperapi.CodeRemoved, keeperapi.CodeNoCA,
	} {
		out = append(out, string(c))
	}
	return append(out, resultOther)
}

// requests counts answers by result. The map does not change once it is made.
type requests map[string]*atomic.Uint64

func newRequests() requests {
	r := requests{}
	for _, word := range requestResults() {
		r[word] = new(atomic.Uint64)
	}
	return r
}

func (r requests) count(word string) {
	n := r[word]
	if n == nil {
		n = r[resultOther]
	}
	n.Add(1)
}

func (s *Server) requestMetrics(p *prom.Page) {
	counts := map[string]uint64{}
	for word, n := range s.requests {
		counts[word] = n.Load()
	}
	p.Counters("keeper_requests_total", "Requests served, by result; a stream is counted when it ends.", "result", requestResults(), counts)
}
