package health

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// causal is a problem that can hurt users or cause other problems.
type causal struct {
	code string
	// effects are the codes of the problems and incidents that it can cause.
	effects []string
}

// causals returns the problems that can explain others, the most fundamental first. The remaining problems are risks.
func causals() []causal {
	logins := []string{"connects_refused", "handshakes_failing", "requests_invalid", "attempts_failing", "clients_gone", "client_connect", "clients_reconnecting", "tests_failing", "listener_failing"}
	delays := []string{"delivery_slow", "clients_late", "dropping", "attempts_failing", "tests_failing", "publishes_refused", "failures_rising", "traffic_changed", "traffic_stopped"}
	store := slices.Concat(delays, []string{pushdapi.ProblemStoreUnavailable, "store_degraded", "store_slow", "store_delays", "store_refusing", "store_not_forwarded"})
	links := slices.Concat(store, []string{"clients_gone", "link_down", "link_slow", "link_delays", "logins_unconfirmed", "flooding"})
	node := slices.Concat(logins, links, []string{"loop_silent", "stalled", "cpu_short", "handshake_backlog", problemLoginsWaiting, "stream_behind"})
	host := slices.Concat(node, []string{"keeper_down", "no_leader", problemKeeperLost, "settings_differ", pushdapi.ProblemIsolated})
	keepers := []string{"keeper_down", problemKeeperLost, "knob_drift"}
	webhooks := []string{"webhooks_lost", "commands_refused"}
	return []causal{
		{"second_fleet", links}, {"node_too_old", host}, {"node_down", host}, {"node_missing", host}, {"all_drained", logins}, {"crash_loop", host},
		{pushdapi.ProblemNameTaken, node}, {pushdapi.ProblemConfigMissing, node}, {pushdapi.ProblemCannotJoin, node}, {pushdapi.ProblemIsolated, host},
		{"cpu_throttled", host}, {"memory_low", node}, {"descriptors_low", node}, {"connections_full", logins}, {"message_memory_low", delays},
		{"certificate_expired", logins}, {pushdapi.ProblemCertificateName, logins}, {"token_keys_failing", logins},
		{pushdapi.ProblemNATSUnreachable, links}, {"link_down", links}, {"packet_loss", slices.Concat(logins, delays)}, {"listener_failing", logins},
		{pushdapi.ProblemSecondStore, store}, {"store_disk_failed", store}, {pushdapi.ProblemStoreUnavailable, store}, {"store_full", delays}, {pushdapi.ProblemStoreReplaced, delays},
		{"loop_silent", node}, {"stalled", node}, {problemLoginsWaiting, append(slices.Clip(logins), "handshake_backlog")}, {"handshake_backlog", logins}, {"link_slow", links}, {"link_delays", delays}, {"logins_unconfirmed", delays},
		{"store_slow", store}, {"store_delays", delays}, {"store_refusing", delays}, {"store_degraded", delays}, {"stream_behind", delays}, {"cpu_short", delays},
		{"backend_failing", webhooks}, {"backend_slow", webhooks},
		{"keepers_unreachable", keepers}, {"no_leader", keepers},
	}
}

// causeLead is how much later than its effect a cause may be noticed.
const causeLead = time.Minute

// causeOf returns the most fundamental finding that can cause a problem and fits it in time and place, or nil.
func causeOf(findings []Finding, all []causal, code string, since time.Time, where []string) *Finding {
	// These problems can only follow from another problem of the same host.
	local := slices.Contains([]string{"keeper_down", "settings_differ", pushdapi.ProblemIsolated, "listener_failing",
		"loop_silent", "stalled", "cpu_short", "handshake_backlog", "stream_behind"}, code)
	fits := func(f *Finding) bool {
		sameHost := len(f.Where) == 0 || slices.ContainsFunc(f.Where, func(name string) bool { return slices.Contains(where, name) })
		return (sameHost || !local) && (since.IsZero() || !f.Since.After(since.Add(causeLead)))
	}
	for _, c := range all {
		for i := range findings {
			f := &findings[i]
			if f.Code == c.code && slices.Contains(c.effects, code) && fits(f) {
				return f
			}
		}
	}
	return nil
}

// markCauses sets CausedBy of the problems of components.
func markCauses(findings []Finding) {
	all := causals()
	for i := range findings {
		f, earlier := &findings[i], all
		if at := slices.IndexFunc(all, func(c causal) bool { return c.code == f.Code }); at >= 0 {
			earlier = all[:at] // so that no two problems explain each other
		}
		if cause := causeOf(findings, earlier, f.Code, f.Since, f.Where); cause != nil && !f.Effect {
			f.CausedBy = cause.Code
		}
	}
	for i := range findings {
		findings[i].CausedBy = rootOf(findings, findings[i].CausedBy)
	}
}

// rootOf follows CausedBy from a code to its end.
func rootOf(findings []Finding, code string) string {
	for _, f := range findings {
		if f.Code == code && f.CausedBy != "" {
			return rootOf(findings, f.CausedBy)
		}
	}
	return code
}

// likelyCause returns the problem that explains the first effect of an entry, or nil.
func likelyCause(findings []Finding, entry *Impact) *Finding {
	f := causeOf(findings, causals(), entry.Effects[0].Code, entry.Since, nil)
	if f == nil || f.CausedBy == "" {
		return f
	}
	return &findings[slices.IndexFunc(findings, func(root Finding) bool { return root.Code == f.CausedBy })]
}
