// Package health holds the rules that decide what is wrong with a node or a fleet. A node evaluates
// the node rules on each sample; pushctl adds the rules that compare nodes and keepers. pushctl
// status, the verdict of pushctl stats, /readyz and the metric pushd_problem all show the result.
// Package impact finds the harm to users, which these problems explain. The package does no I/O and reads no clock.
package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// The components that a problem can belong to.
const (
	Nodes        = "nodes"
	Clients      = "clients"
	Check        = "check"
	Keepers      = "keepers"
	Links        = "links"
	Partitions   = "partitions"
	Store        = "store"
	Delivery     = "delivery"
	BackEnds     = "back ends"
	TokenKeys    = "token keys"
	Certificates = "certificates"
	Config       = "config"
	Clocks       = "clocks"
	Operations   = "operations"
)

// The limits of the rules. The tests of the shipped alerts hold the alerts to the same values.
const (
	UsedShareMax    = 0.9 // of file descriptors or message memory
	StallShareMax   = 0.05
	SchedulerMax    = 100 * time.Millisecond
	CertificateDays = 14
	LatencyMax      = time.Second
	TeeMax          = time.Hour
	SkewMax         = 5 * time.Second
	MixedMax        = 30 * time.Minute

	closingMax        = 15 * time.Second
	stallMax          = time.Second
	handshakeQueueMax = 100
	acceptErrorsMax   = 10
	streamBusyMax     = 80 // percent; a stream that is always busy reaches it after 16 s
	floodingMax       = 30 * time.Second
	unforwardedMax    = 12 * time.Second
	lateFor           = 5 * time.Second
	linkWaitMax       = time.Second
	eventWaitMax      = 10 * time.Second
	storeWaitMax      = time.Second
	readWaitMax       = 5 * time.Second
	staleMax          = 3 * time.Second
	diskLow           = 1 << 30 // or a tenth of a smaller disk
	drainMax          = 15 * time.Minute
	proxiedFor        = time.Hour
)

// ByShare is the Severity of a rule whose problem is critical or a warning by the share of users that it affects.
const ByShare = "by share"

// Rule describes one kind of problem.
type Rule struct {
	Code      string
	Component string
	Severity  string
	Summary   string // the verdict in pushctl stats
	Next      string // the command to run next; may be empty
	Alert     string // the shipped alert, without its prefix; empty if no metric shows the problem
	// Hold is how long a node must see the condition before it reports the problem. It keeps
	// elections, restarts and upgrades from raising problems.
	Hold time.Duration

	// node returns the message if the node has the problem. before is a sample that is 10 to 20 s
	// older, or younger on a node that has just started; it may be nil.
	node func(s, before *pushdapi.Stats) string
	// cause returns the evidence that leads the message, if there is any.
	cause func(*pushdapi.Stats) string
	// fleet returns the findings that only a view of several nodes or keepers shows.
	fleet func(*View) []Finding
}

// Rules returns all rules. Among problems of equal severity, the earlier rule comes first.
// A rule without a check is one whose problem the node detects by itself.
func Rules() []Rule {
	const critical, warning = pushdapi.SeverityCritical, pushdapi.SeverityWarning
	const short, long = 3 * time.Second, 8 * time.Second
	rule := func(code, component, severity, summary, next, alert string) Rule {
		return Rule{Code: code, Component: component, Severity: severity, Summary: summary, Next: next, Alert: alert}
	}
	effect := func(code, component, summary string) Rule {
		return Rule{Code: code, Component: component, Severity: ByShare, Summary: summary, Alert: "UsersAffected"}
	}
	return []Rule{
		rule("second_fleet", Keepers, critical, "second fleet", "pushctl trust", "SecondFleet").onFleet(secondFleet),
		rule("node_too_old", Nodes, critical, "too old", "", "").onFleet(nodesTooOld),
		rule("node_down", Nodes, critical, "down", "pushctl nodes", "NodeDown").onFleet(nodesDown),
		rule("all_drained", Nodes, critical, "all drained", "pushctl undrain", "AllDrained").onFleet(allDrained),
		rule(pushdapi.ProblemNameTaken, Nodes, critical, "name taken", "pushctl nodes", "NodeNotReady"),
		rule(pushdapi.ProblemFleetFull, Nodes, critical, "fleet full", "pushctl nodes", "NodeNotReady"),
		rule(pushdapi.ProblemConfigMissing, Nodes, critical, "config missing", "pushctl config get", "NodeNotReady"),
		rule(pushdapi.ProblemCannotJoin, Nodes, critical, "cannot join", "pushctl doctor", "NodeNotReady"),
		rule(pushdapi.ProblemIsolated, Links, critical, "isolated", "pushctl nodes", "NodeNotReady").onFleet(outsideFleet),
		rule(pushdapi.ProblemSecondStore, Store, critical, "second store", "pushctl store", "NodeProblem"),
		rule("loop_silent", Nodes, critical, "loop silent", "pushctl pprof goroutine", "LoopSilent").onNode(short, loopSilent),
		rule("descriptors_low", Nodes, critical, "few fds left", "pushctl doctor", "Descriptors").onNode(0, descriptorsLow),
		rule("connections_full", Nodes, critical, "full", "pushctl knob explain conns.max", "NodeProblem").onNode(0, connectionsFull),
		rule("message_memory_low", Nodes, critical, "message memory low", "pushctl top --by bytes", "NodeProblem").onNode(0, messageMemoryLow),
		rule("memory_low", Nodes, critical, "memory low", "pushctl stats", "NodeProblem").onNode(0, memoryLow),
		rule("crash_loop", Nodes, critical, "crash loop", "pushctl timeline --kind node", "NodeRestarts").onNode(0, crashLoop),
		rule("listener_failing", Check, critical, "client port fails", "pushctl check", "NodeProblem").onNode(0, listenerFailing),
		rule("packet_loss", Clients, warning, "packet loss", "pushctl top --by wait", "NodeWarning").onNode(short, packetLoss),
		rule("cpu_throttled", Nodes, critical, "cpu throttled", "pushctl doctor", "NodeProblem").onNode(long, cpuThrottled),
		rule("stalled", Nodes, warning, "stands still", "pushctl rec show --fields process.standstill,cpu.steal", "Standstill").onNode(0, stalled),
		rule("handshake_backlog", Nodes, critical, "handshakes wait", "pushctl knob list tls", "NodeProblem").onNode(short, handshakeBacklog),
		rule(problemLoginsWaiting, Nodes, warning, "logins are queued", "pushctl stats", "NodeWarning").onNode(short, loginsWaiting),
		rule("cpu_short", Nodes, warning, "short of cpu", "pushctl pprof profile", "SchedulerLatency").onNode(0, cpuShort),

		rule(pushdapi.ProblemNATSUnreachable, Links, critical, "no NATS", "pushctl stats", "NodeProblem"),
		rule(pushdapi.ProblemStoreUnavailable, Store, critical, "no store", "pushctl store", "StoreUnavailable").withCause(replicasUnreachable),
		rule("store_full", Store, critical, "store full", "pushctl inbox", "InboxFull").onNode(0, storeFull),
		rule("store_disk_failed", Store, critical, "store disk full", "pushctl store", "StoreDiskFull").onNode(short, storeDiskFailed),
		rule(pushdapi.ProblemStoreUnused, Store, warning, "store not in use", "", "StoreNeedsAttention"),
		rule("not_stored", Store, warning, "messages not stored", "", "StoreNeedsAttention").onNode(0, notStored),
		rule(pushdapi.ProblemStoreNotGrown, Store, warning, "one replica", "pushctl store", "NodeWarning"),
		rule("store_degraded", Store, warning, "no spare replica", "pushctl store", "StoreNoSpareReplica").onNode(long, storeDegraded).withCause(replicasUnreachable),
		rule("store_slow", Store, warning, "store slow", "pushctl store", "StoreNeedsAttention").onNode(short, storeSlow),
		rule("store_delays", Store, warning, "stored messages late", "pushctl store", "SlowDelivery").onNode(0, arrivesLate(true)),
		rule("store_disk_low", Store, warning, "store disk low", "pushctl store", "StoreNeedsAttention").onNode(0, storeDiskLow),
		rule("store_refusing", Store, warning, "store refuses", "pushctl store", "InboxRefuses").onNode(0, storeRefusing),
		rule("store_not_forwarded", Store, warning, "no forwarder", "pushctl store", "StoreNeedsAttention").onNode(unforwardedMax, notForwarded),
		rule(pushdapi.ProblemStoreReplaced, Store, warning, "store was lost", "pushctl store", "StoreNeedsAttention"),
		rule(pushdapi.ProblemStoreDamaged, Store, warning, "store damaged", "pushctl store", "StoreNeedsAttention"),
		rule(pushdapi.ProblemEraseFailed, Store, warning, "erase failed", "pushctl store", "StoreNeedsAttention"),
		rule(pushdapi.ProblemSyncUnsafe, Store, warning, "unsafe --inbox-sync", "", "StoreNeedsAttention"),
		rule(pushdapi.ProblemStoreMemoryLow, Store, warning, "store memory low", "pushctl store", "StoreNeedsAttention"),
		rule(pushdapi.ProblemNATSPayload, Store, warning, "small max_payload", "pushctl knob explain message.bytes_max", "StoreNeedsAttention"),
		rule("backup_failed", Store, warning, "backup failed", "pushctl backup", "NodeWarning").onNode(0, backupFailed),
		rule("backup_overdue", Store, warning, "backup overdue", "", "NodeWarning").onNode(0, backupOverdue),
		rule(pushdapi.ProblemRetention, Store, warning, "old retention", "pushctl knob list inbox", "StoreNeedsAttention"),

		rule("link_down", Links, critical, "link silent", "pushctl stats", "LinkSilent").onNode(short, linkDown),
		rule("link_slow", Links, warning, "link slow", "pushctl stats", "NodeWarning").onNode(short, linkSlow),
		rule("link_delays", Links, warning, "messages arrive late", "pushctl stats", "SlowDelivery").onNode(0, arrivesLate(false)),
		rule("logins_unconfirmed", Check, warning, "logins wait", "pushctl check", "NodeWarning").onNode(long, loginsUnconfirmed),
		rule("flooding", Partitions, warning, "floods messages", "pushctl nodes", "NodeWarning").onNode(floodingMax, flooding),
		rule("stream_behind", Delivery, warning, "stream is behind", "pushctl top tokens", "NodeWarning").onNode(0, streamBehind),
		rule("dedup_short", Delivery, warning, "IDs are forgotten", "pushctl knob explain dedup.entries_max", "NodeWarning").onNode(0, dedupShort),
		rule("backend_failing", BackEnds, warning, "back end fails", "pushctl stats", "BackEndFails").onNode(short, backEndFailing),
		rule("backend_slow", BackEnds, warning, "back end slow", "pushctl stats", "NodeWarning").onNode(0, backEndSlow),
		rule("token_expiring", BackEnds, warning, "token expires", "pushctl keeper tokens", "NodeWarning").onNode(0, tokensExpiring),

		rule("certificate_expired", Certificates, critical, "certificate expired", "", "NodeProblem").onNode(0, onCertificates(expired)),
		rule(pushdapi.ProblemCertificateName, Certificates, critical, "wrong certificate", "pushctl config diff certificates", "NodeProblem"),
		rule("certificate_refused", Certificates, warning, "certificate refused", "", "CertificateRefused").onNode(0, onCertificates(refused)),
		rule("renewal_failing", Certificates, warning, "renewal failing", "pushctl rotate certificate", "RenewalFailing").onFleet(renewalFailing),
		rule("certificate_expiring", Certificates, warning, "certificate expires", "", "CertificateEnds").onNode(0, onCertificates(expiring)),
		rule("token_keys_failing", TokenKeys, warning, "old token keys", "", "TokenKeysFailing").onNode(0, tokenKeysFailing),

		rule("keepers_unreachable", Keepers, critical, "no keeper", "pushctl keeper status", "KeeperDown").onFleet(keepersUnreachable),
		rule("no_leader", Keepers, critical, "no leader", "pushctl keeper status", "NoLeader").onFleet(noLeader),
		rule("keeper_disk_low", Keepers, critical, "keeper disk full", "pushctl keeper status", "KeeperDisk").onFleet(keeperDiskLow),
		rule("keeper_certificate_expired", Certificates, critical, "certificate expired", "", "").onFleet(onKeeperCertificates(expired)),
		rule("keeper_certificate", Certificates, warning, "keeper certificate", "", "").onFleet(onKeeperCertificates(refused, expiring)),
		rule("node_missing", Nodes, warning, "node missing", "pushctl trust", "").onFleet(nodesMissing),
		rule("removal_blocked", Nodes, warning, "removal blocked", "pushctl nodes", "").onFleet(removalsBlocked),
		rule("keeper_down", Keepers, warning, "keeper down", "pushctl keeper status", "KeeperDown").onFleet(keepersDown),
		rule(problemKeeperLost, Keepers, warning, "keepers silent", "pushctl keeper status", "KeeperLost").onNode(0, keeperLost),

		rule("clock_skew", Clocks, warning, "clock skew", "", "ClockSkew").onFleet(clockSkew),
		rule(pushdapi.ProblemSettingsPending, Config, warning, "settings not applied", "pushctl config get settings", "NodeWarning"),
		rule("settings_differ", Config, warning, "settings differ", "pushctl status -o wide", "SettingsDiffer").onFleet(settingsDiffer),
		rule("mixed_versions", Config, warning, "mixed versions", "pushctl upgrade --all", "MixedVersions").onFleet(mixedVersions),
		rule("keeper_version", Config, warning, "keeper on another version", "pushctl keeper status", "").onFleet(keeperVersion),
		rule("knob_drift", Config, warning, "knobs differ", "pushctl knob drift", "KnobDrift").onNode(long, knobDrift),
		rule("proxied_without_auth", Config, warning, "no authentication", "", "NodeWarning").onNode(0, proxiedWithoutAuth),
		rule("tokens_without_iat", Config, warning, "tokens lack iat", "", "NodeWarning").onNode(0, tokensWithoutIAT),
		rule(pushdapi.ProblemBudgetTooHigh, Config, warning, "memory budget too high", "pushctl knob list", "NodeWarning"),
		rule(pushdapi.ProblemFileRefused, Config, warning, "file refused", "", "NodeWarning"),
		rule(pushdapi.ProblemWeakSecret, Config, warning, "weak secret", "", "NodeWarning"),
		rule("drain_forgotten", Operations, warning, "still drained", "pushctl undrain", "NodeWarning").onNode(0, drainForgotten),
		rule("tee_forgotten", Operations, warning, "still mirrored", "pushctl tee status", "TeeForgotten").onNode(0, teeForgotten),
		rule(pushdapi.ProblemRecorderPaused, Operations, warning, "recorder paused", "pushctl rec status", "RecorderPaused"),
		rule(pushdapi.ProblemOrdersFull, Operations, warning, "bans or logouts refused", "pushctl knob get orders.max", "NodeWarning"),
		rule(pushdapi.ProblemLastValues, Operations, warning, "last values not saved", "", "NodeWarning"),
		rule(pushdapi.ProblemLogBlocked, Operations, warning, "log blocked", "", "NodeWarning"),

		effect("connects_refused", Clients, "refuses clients"),
		effect("subscribes_refused", Clients, "refuses subscriptions"),
		effect("handshakes_failing", Clients, "TLS fails"),
		effect("api_handshakes_failing", BackEnds, "API TLS fails"),
		effect("failures_rising", Clients, "failures rise"),
		effect("origin_refused", Clients, "origin not allowed"),
		effect("clients_blocked", Clients, "blocks clients"),
		effect("requests_invalid", Clients, "invalid requests"),
		effect("client_token", Clients, "clients get no token"),
		effect("client_connect", Clients, "clients cannot connect"),
		effect("client_subscribe", Clients, "clients cannot subscribe"),
		effect("client_handler", Clients, "handlers fail"),
		effect("client_misdirected", Clients, "wrong fleet or user"),
		effect("handlers_slow", Clients, "handlers are slow"),
		effect("clients_reconnecting", Clients, "clients keep connecting"),
		effect("reports_missing", Clients, "reports are missing"),
		effect("clients_unverified", Clients, "unverified names"),
		effect("clients_gone", Clients, "clients are gone"),
		effect("commands_refused", Clients, "refuses commands"),
		effect("attempts_failing", Clients, "attempts fail"),
		effect("dropping", Delivery, "drops messages"),
		effect("delivery_slow", Delivery, "delivers late"),
		effect("clients_late", Delivery, "clients are behind"),
		effect("traffic_changed", Delivery, "traffic changed"),
		effect("traffic_stopped", Delivery, "traffic stopped"),
		effect("publishes_refused", Delivery, "refuses publishes"),
		effect("backend_late", BackEnds, "publishes are late"),
		effect("webhooks_lost", BackEnds, "events are lost"),
		effect("tests_failing", Check, "tests fail"),
	}
}

func (r Rule) onNode(hold time.Duration, check func(s, before *pushdapi.Stats) string) Rule {
	r.Hold, r.node = hold, check
	return r
}

func (r Rule) withCause(cause func(*pushdapi.Stats) string) Rule {
	r.cause = cause
	return r
}

func (r Rule) onFleet(check func(*View) []Finding) Rule {
	r.fleet = check
	return r
}

// OfNode reports whether a node evaluates the rule, and so exports it as pushd_problem.
func (r *Rule) OfNode() bool { return r.fleet == nil || r.Code == pushdapi.ProblemIsolated }

// OfImpact reports whether the code is that of an incident, which package impact finds. It has no check here.
func (r *Rule) OfImpact() bool { return r.Severity == ByShare }

// ruleOf returns nil for a code of a later release.
func ruleOf(rules []Rule, code string) *Rule {
	for i := range rules {
		if rules[i].Code == code {
			return &rules[i]
		}
	}
	return nil
}

// describe fills in the fields of p that are the same for all problems of the rule.
func (r *Rule) describe(p *pushdapi.Problem) {
	p.Code, p.Component, p.Summary = r.Code, r.Component, r.Summary
	if !r.OfImpact() {
		p.Severity, p.Next = r.Severity, r.Next
	}
}

// sortBySeverity puts problems that fail readiness first, then the other critical ones, and keeps the order otherwise.
func sortBySeverity[T any](all []T, problem func(*T) *pushdapi.Problem) {
	rank := func(p *pushdapi.Problem) int {
		switch {
		case p.NotReady:
			return 0
		case p.Severity == pushdapi.SeverityCritical:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(all, func(a, b T) int { return cmp.Compare(rank(problem(&a)), rank(problem(&b))) })
}
