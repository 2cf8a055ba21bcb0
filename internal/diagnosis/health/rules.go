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
// "make gen-docs" copies the comment of each rule into docs/reference/problems.md.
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
		// A restored or recovered fleet and its former hosts are both running.
		rule("second_fleet", Keepers, critical, "second fleet", "pushctl trust", "SecondFleet").onFleet(secondFleet),
		// A node runs a release that is [too old](/docs/concepts/promises.md#upgrades), so the fleet refuses it. The message names the
		// release to upgrade it to first.
		rule("node_too_old", Nodes, critical, "too old", "", "").onFleet(nodesTooOld),
		// A node does not respond within `--timeout` (5 s), and has no session with the keepers. A fleet without any node also has this
		// problem.
		rule("node_down", Nodes, critical, "down", "pushctl nodes", "NodeDown").onFleet(nodesDown),
		// Every node is draining or drained.
		rule("all_drained", Nodes, critical, "all drained", "pushctl undrain", "AllDrained").onFleet(allDrained),
		// The node was [removed](/docs/guides/rotation.md#remove-a-machine) from the fleet, or another process uses its name, as on a
		// cloned machine. In the second case, change `--node-name`. The node fails `/readyz`.
		rule(pushdapi.ProblemNameTaken, Nodes, critical, "name taken", "pushctl nodes", "NodeNotReady"),
		// The keepers already list 1,000 nodes. The node fails `/readyz`.
		rule(pushdapi.ProblemFleetFull, Nodes, critical, "fleet full", "pushctl nodes", "NodeNotReady"),
		// The node lacks an item of [`--require-config`](/docs/guides/config.md#nodes-without-files). The node fails `/readyz`. A
		// [TLS listener](/docs/guides/config.md#settings) can require `certificates` too. An unfinished restore or recovery also causes
		// this problem: repeat that command.
		rule(pushdapi.ProblemConfigMissing, Nodes, critical, "config missing", "pushctl config get", "NodeNotReady"),
		// The embedded NATS server cannot start, for example because the `--fleet` address is in use. Or a new node has not reached the
		// keepers. The node fails `/readyz` if it is new or has peers.
		rule(pushdapi.ProblemCannotJoin, Nodes, critical, "cannot join", "pushctl doctor", "NodeNotReady"),
		// The node is cut off from the other nodes, or runs with `--fleet off` while they do not. Check port 7405. If all other hosts
		// are really gone, restart the node. The node fails `/readyz`.
		rule(pushdapi.ProblemIsolated, Links, critical, "isolated", "pushctl nodes", "NodeNotReady").onFleet(outsideFleet),
		// The node has, or is meant to have, a store other than the [recorded one](/docs/reference/store.md#the-record), or an outdated
		// copy. It serves its clients from the fleet's store, if there is one. Restart it without `--inbox`, put the right directory
		// back, or run `pushctl store use`.
		rule(pushdapi.ProblemSecondStore, Store, critical, "second store", "pushctl store", "NodeProblem"),
		// An event loop does not respond, or a stopping node hangs.
		rule("loop_silent", Nodes, critical, "loop silent", "pushctl pprof goroutine", "LoopSilent").onNode(short, loopSilent),
		// The file descriptors are nearly used up, or the node cannot accept connections.
		rule("descriptors_low", Nodes, critical, "few fds left", "pushctl doctor", "Descriptors").onNode(0, descriptorsLow),
		// The node has reached `conns.max`, whose default follows from the file descriptor limit.
		rule("connections_full", Nodes, critical, "full", "pushctl knob explain conns.max", "NodeProblem").onNode(0, connectionsFull),
		// `memory.message_bytes_max` is nearly used up.
		rule("message_memory_low", Nodes, critical, "message memory low", "pushctl top --by bytes", "NodeProblem").onNode(0, messageMemoryLow),
		// The memory of the machine or control group is nearly used up.
		rule("memory_low", Nodes, critical, "memory low", "pushctl stats", "NodeProblem").onNode(0, memoryLow),
		// The node keeps crashing, or keeps being killed. This is noticed only if its state directory survives restarts.
		rule("crash_loop", Nodes, critical, "crash loop", "pushctl timeline --kind node", "NodeRestarts").onNode(0, crashLoop),
		// A client address has begun to fail the [continuous check](/docs/reference/health.md#the-continuous-check). If you closed the
		// port to other nodes on purpose, set `check.interval` to 0, or run `pushctl upgrade` on the node.
		rule("listener_failing", Check, critical, "client port fails", "pushctl check", "NodeProblem").onNode(0, listenerFailing),
		// Many clients lose TCP segments. If full-size segments never arrive, the message names an MTU hole.
		rule("packet_loss", Clients, warning, "packet loss", "pushctl top --by wait", "NodeWarning").onNode(short, packetLoss),
		// The process is throttled by its CPU quota.
		rule("cpu_throttled", Nodes, critical, "cpu throttled", "pushctl doctor", "NodeProblem").onNode(long, cpuThrottled),
		// The whole process has recently stalled.
		rule("stalled", Nodes, warning, "stands still", "pushctl rec show --fields process.standstill,cpu.steal", "Standstill").onNode(0, stalled),
		// Many clients are waiting for a TLS handshake.
		rule("handshake_backlog", Nodes, critical, "handshakes wait", "pushctl knob list tls", "NodeProblem").onNode(short, handshakeBacklog),
		// Many clients are [waiting to log in](/docs/guides/load.md#reconnect-storms).
		rule(problemLoginsWaiting, Nodes, warning, "logins are queued", "pushctl stats", "NodeWarning").onNode(short, loginsWaiting),
		// Goroutines wait long for a CPU.
		rule("cpu_short", Nodes, warning, "short of cpu", "pushctl pprof profile", "SchedulerLatency").onNode(0, cpuShort),

		// The node cannot connect to NATS.
		rule(pushdapi.ProblemNATSUnreachable, Links, critical, "no NATS", "pushctl stats", "NodeProblem"),
		// The store or a [shard](/docs/guides/shards.md) is unreachable, has no leader, or fails its writes. Other causes are an
		// unsuitable [external NATS](/docs/reference/store.md#external-nats), and an unfinished move of a prefix or a replica.
		rule(pushdapi.ProblemStoreUnavailable, Store, critical, "no store", "pushctl store", "StoreUnavailable").withCause(replicasUnreachable),
		// The store deletes unacknowledged messages, because it has reached `inbox.bytes_max`.
		rule("store_full", Store, critical, "store full", "pushctl inbox", "InboxFull").onNode(0, storeFull),
		// The node's replica cannot write.
		rule("store_disk_failed", Store, critical, "store disk full", "pushctl store", "StoreDiskFull").onNode(short, storeDiskFailed),
		// The node has a store on disk, but runs without `--inbox`, so stored messages are refused. Restore `--inbox`, or delete
		// `STATE/inbox` and restart the other nodes.
		rule(pushdapi.ProblemStoreUnused, Store, warning, "store not in use", "", "StoreNeedsAttention"),
		// The fleet has no store, and this node has refused `stored` messages. [Add a store](/docs/guides/storage.md), or publish with
		// another class and restart the node.
		rule("not_stored", Store, warning, "messages not stored", "", "StoreNeedsAttention").onNode(0, notStored),
		// Three hosts have joined, but the store still has one replica. Usually port 7406 is closed, or the first host has `inbox = 1`.
		// The store grows once the cause is gone.
		rule(pushdapi.ProblemStoreNotGrown, Store, warning, "one replica", "pushctl store", "NodeWarning"),
		// One of the three replicas is out of sync.
		rule("store_degraded", Store, warning, "no spare replica", "pushctl store", "StoreNoSpareReplica").onNode(long, storeDegraded).withCause(replicasUnreachable),
		// Writes or reads of the store are slow. The message names the cause, such as the disk, a missing
		// [read copy](/docs/reference/store.md#disk-space) or [low memory](/docs/concepts/sizing.md#under-a-memory-limit).
		rule("store_slow", Store, warning, "store slow", "pushctl store", "StoreNeedsAttention").onNode(short, storeSlow),
		// Stored messages reach this node late.
		rule("store_delays", Store, warning, "stored messages late", "pushctl store", "SlowDelivery").onNode(0, arrivesLate(true)),
		// The replica's disk is nearly full.
		rule("store_disk_low", Store, warning, "store disk low", "pushctl store", "StoreNeedsAttention").onNode(0, storeDiskLow),
		// The store is available, but has recently refused a message or failed to confirm it.
		rule("store_refusing", Store, warning, "store refuses", "pushctl store", "InboxRefuses").onNode(0, storeRefusing),
		// No store node forwards stored messages to this node. It [reads the whole store](/docs/reference/store.md#store-nodes)
		// instead, which costs traffic but loses nothing. On an external NATS, check that a node with `--inbox` runs, and that the
		// subjects `push.>` are allowed.
		rule("store_not_forwarded", Store, warning, "no forwarder", "pushctl store", "StoreNeedsAttention").onNode(unforwardedMax, notForwarded),
		// A new generation of the store may lack messages: it has begun empty, or a node has started with a copy from before the store
		// grew. Restore a backup or an export, or accept the loss with `pushctl store use NODE`.
		rule(pushdapi.ProblemStoreReplaced, Store, warning, "store was lost", "pushctl store", "StoreNeedsAttention"),
		// A replica [failed checksum verification](/docs/reference/store.md#failures), or has lost a part of its files.
		rule(pushdapi.ProblemStoreDamaged, Store, warning, "store damaged", "pushctl store", "StoreNeedsAttention"),
		// [Deleted data](/docs/reference/deletion.md#wiping-the-disks) is still on the node's disk. The node keeps trying. Check
		// `pushctl store` and the disk, or replace the replica.
		rule(pushdapi.ProblemEraseFailed, Store, warning, "erase failed", "pushctl store", "StoreNeedsAttention"),
		// Three replicas run with an [`--inbox-sync` above 0s](/docs/reference/store.md#durability). Remove that setting.
		rule(pushdapi.ProblemSyncUnsafe, Store, warning, "unsafe --inbox-sync", "", "StoreNeedsAttention"),
		// The store takes too much of the node's [memory limit](/docs/concepts/sizing.md#a-store-for-a-million-users). Raise the limit,
		// or lower `inbox.bytes_max`.
		rule(pushdapi.ProblemStoreMemoryLow, Store, warning, "store memory low", "pushctl store", "StoreNeedsAttention"),
		// The NATS `max_payload` is too small, so large stored messages are refused.
		rule(pushdapi.ProblemNATSPayload, Store, warning, "small max_payload", "pushctl knob explain message.bytes_max", "StoreNeedsAttention"),
		// The last scheduled backup of this host failed. Fix the cause, and run `pushctl backup` there.
		rule("backup_failed", Store, warning, "backup failed", "pushctl backup", "NodeWarning").onNode(0, backupFailed),
		// The daily backup of this host is overdue.
		rule("backup_overdue", Store, warning, "backup overdue", "", "NodeWarning").onNode(0, backupOverdue),
		// A [lower retention limit](/docs/reference/store.md#lowering-a-limit) was not applied.
		rule(pushdapi.ProblemRetention, Store, warning, "old retention", "pushctl knob list inbox", "StoreNeedsAttention"),

		// The link to another node is down. The message says whether a third node carries the traffic.
		rule("link_down", Links, critical, "link silent", "pushctl stats", "LinkSilent").onNode(short, linkDown),
		// Messages wait on a link to another node.
		rule("link_slow", Links, warning, "link slow", "pushctl stats", "NodeWarning").onNode(short, linkSlow),
		// Messages from other nodes arrive late.
		rule("link_delays", Links, warning, "messages arrive late", "pushctl stats", "SlowDelivery").onNode(0, arrivesLate(false)),
		// Another node does not confirm test subscriptions. Check the load of that node.
		rule("logins_unconfirmed", Check, warning, "logins wait", "pushctl check", "NodeWarning").onNode(long, loginsUnconfirmed),
		// The node does not know where recipients are connected, so it sends messages to nodes that do not need them. Nothing is lost,
		// but `leave` events are late, and a client that switches nodes can get a gap. Repair the link or keeper session that
		// `pushctl status` reports.
		rule("flooding", Partitions, warning, "floods messages", "pushctl nodes", "NodeWarning").onNode(floodingMax, flooding),
		// A publish stream, such as a bulk import, keeps the node [busy](/docs/guides/load.md#too-many-publishes).
		rule("stream_behind", Delivery, warning, "stream is behind", "pushctl top tokens", "NodeWarning").onNode(0, streamBehind),
		// The table of message IDs has overflowed, so a retry can be delivered twice. Raise `dedup.entries_max` and restart the node,
		// or add nodes.
		rule("dedup_short", Delivery, warning, "IDs are forgotten", "pushctl knob explain dedup.entries_max", "NodeWarning").onNode(0, dedupShort),
		// A webhook rejects events.
		rule("backend_failing", BackEnds, warning, "back end fails", "pushctl stats", "BackEndFails").onNode(short, backEndFailing),
		// The back end responds, but events wait long for it.
		rule("backend_slow", BackEnds, warning, "back end slow", "pushctl stats", "NodeWarning").onNode(0, backEndSlow),
		// An API token that is still in use expires soon.
		rule("token_expiring", BackEnds, warning, "token expires", "pushctl keeper tokens", "NodeWarning").onNode(0, tokensExpiring),

		// The certificate for clients, for the API or for an external NATS has expired.
		rule("certificate_expired", Certificates, critical, "certificate expired", "", "NodeProblem").onNode(0, onCertificates(expired)),
		// Clients ask for a name that the certificates do not cover, and give up.
		rule(pushdapi.ProblemCertificateName, Certificates, critical, "wrong certificate", "pushctl config diff certificates", "NodeProblem"),
		// The node cannot load the new certificate files for its client or API listener, or the certificate's
		// [automatic renewal](/docs/guides/rotation.md#certificates) is failing.
		rule("certificate_refused", Certificates, warning, "certificate refused", "", "CertificateRefused").onNode(0, onCertificates(refused)),
		// The keepers cannot obtain a certificate for a domain.
		rule("renewal_failing", Certificates, warning, "renewal failing", "pushctl rotate certificate", "RenewalFailing").onFleet(renewalFailing),
		// The certificate for clients, for the API or for an external NATS expires soon.
		rule("certificate_expiring", Certificates, warning, "certificate expires", "", "CertificateEnds").onNode(0, onCertificates(expiring)),
		// The node cannot read a file or URL with the keys for client tokens.
		rule("token_keys_failing", TokenKeys, warning, "old token keys", "", "TokenKeysFailing").onNode(0, tokenKeysFailing),

		// No keeper responds, and no node has a session with a keeper.
		rule("keepers_unreachable", Keepers, critical, "no keeper", "pushctl keeper status", "KeeperDown").onFleet(keepersUnreachable),
		// The keepers have no leader.
		rule("no_leader", Keepers, critical, "no leader", "pushctl keeper status", "NoLeader").onFleet(noLeader),
		// A keeper's disk is nearly full.
		rule("keeper_disk_low", Keepers, critical, "keeper disk full", "pushctl keeper status", "KeeperDisk").onFleet(keeperDiskLow),
		// A keeper's API or raft certificate has expired.
		rule("keeper_certificate_expired", Certificates, critical, "certificate expired", "", "").onFleet(onKeeperCertificates(expired)),
		// A keeper's certificate expires soon, or cannot be reloaded or renewed.
		rule("keeper_certificate", Certificates, warning, "keeper certificate", "", "").onFleet(onKeeperCertificates(refused, expiring)),
		// The node of a joined host has never connected, or is stopped on a member.
		rule("node_missing", Nodes, warning, "node missing", "pushctl trust", "").onFleet(nodesMissing),
		// A host is leaving, but the keepers or the store still need it.
		rule("removal_blocked", Nodes, warning, "removal blocked", "pushctl nodes", "").onFleet(removalsBlocked),
		// A keeper does not respond to the leader.
		rule("keeper_down", Keepers, warning, "keeper down", "pushctl keeper status", "KeeperDown").onFleet(keepersDown),
		// The node has no session with the keepers.
		rule(problemKeeperLost, Keepers, warning, "keepers silent", "pushctl keeper status", "KeeperLost").onNode(0, keeperLost),

		// The clock of a node or keeper differs from that of the others.
		rule("clock_skew", Clocks, warning, "clock skew", "", "ClockSkew").onFleet(clockSkew),
		// The node could not apply the item [`settings`](/docs/guides/config.md#settings).
		rule(pushdapi.ProblemSettingsPending, Config, warning, "settings not applied", "pushctl config get settings", "NodeWarning"),
		// Nodes have different [start settings](/docs/reference/health.md#start-settings).
		rule("settings_differ", Config, warning, "settings differ", "pushctl status -o wide", "SettingsDiffer").onFleet(settingsDiffer),
		// An upgrade was left unfinished, so the nodes run different versions.
		rule("mixed_versions", Config, warning, "mixed versions", "pushctl upgrade --all", "MixedVersions").onFleet(mixedVersions),
		// An upgrade was left unfinished, so a keeper runs a version that no node runs.
		rule("keeper_version", Config, warning, "keeper on another version", "pushctl keeper status", "").onFleet(keeperVersion),
		// A knob's value on this node differs from the keepers' value.
		rule("knob_drift", Config, warning, "knobs differ", "pushctl knob drift", "KnobDrift").onNode(long, knobDrift),
		// The node runs with `--auth none` [behind a proxy](/docs/reference/security.md#listeners), and refuses those clients.
		// [Require tokens](/docs/guides/tokens.md).
		rule("proxied_without_auth", Config, warning, "no authentication", "", "NodeWarning").onNode(0, proxiedWithoutAuth),
		// Clients use tokens without the claim `iat`. A [revocation](/docs/reference/revocations.md) cannot tell such a token from an
		// earlier one, and so refuses the user's new tokens too. Add the claim in every signer. The problem ends with the first token
		// that has it, after an hour without one that lacks it.
		rule("tokens_without_iat", Config, warning, "tokens lack iat", "", "NodeWarning").onNode(0, tokensWithoutIAT),
		// A [memory budget](/docs/concepts/sizing.md#under-a-memory-limit) exceeds the limit that the node's control group had at the
		// start. Lower the knob, or raise the limit and run `pushctl upgrade`.
		rule(pushdapi.ProblemBudgetTooHigh, Config, warning, "memory budget too high", "pushctl knob list", "NodeWarning"),
		// The node cannot load a changed file, and keeps its previous content.
		rule(pushdapi.ProblemFileRefused, Config, warning, "file refused", "", "NodeWarning"),
		// An application has a secret of fewer than 16 characters. Anyone who guesses the secret can publish and join private
		// channels, so rotate it.
		rule(pushdapi.ProblemWeakSecret, Config, warning, "weak secret", "", "NodeWarning"),
		// The node was drained a while ago, and is still running.
		rule("drain_forgotten", Operations, warning, "still drained", "pushctl undrain", "NodeWarning").onNode(0, drainForgotten),
		// The node's traffic has been mirrored for over an hour.
		rule("tee_forgotten", Operations, warning, "still mirrored", "pushctl tee status", "TeeForgotten").onNode(0, teeForgotten),
		// The recorder cannot write to disk.
		rule(pushdapi.ProblemRecorderPaused, Operations, warning, "recorder paused", "pushctl rec status", "RecorderPaused"),
		// The node cannot record more [revocations of one kind](/docs/reference/revocations.md#limits). Raise `orders.max` or the
		// memory limit, as the problem says, and repeat the refused calls.
		rule(pushdapi.ProblemOrdersFull, Operations, warning, "bans or logouts refused", "pushctl knob get orders.max", "NodeWarning"),
		// The node cannot write the [stored last values](/docs/guides/groups.md#stored-last-values) to its state directory. It still
		// serves them from memory. Free space, or correct the permissions.
		rule(pushdapi.ProblemLastValues, Operations, warning, "last values not saved", "", "NodeWarning"),
		// The node drops lines, because the reader of its [log](/docs/guides/systemd.md#logs) is blocked.
		rule(pushdapi.ProblemLogBlocked, Operations, warning, "log blocked", "", "NodeWarning"),

		// Users cannot log in.
		effect("connects_refused", Clients, "refuses clients"),
		// Users are refused a group.
		effect("subscribes_refused", Clients, "refuses subscriptions"),
		// TLS handshakes fail. With `refused` or `left`, clients reject the node's certificate. With `certificate`, the node rejects
		// theirs.
		effect("handshakes_failing", Clients, "TLS fails"),
		// Publishing has stopped while the TLS handshakes of back ends fail.
		effect("api_handshakes_failing", BackEnds, "API TLS fails"),
		// Users are disconnected, get gaps when they resume, or miss stored messages.
		effect("failures_rising", Clients, "failures rise"),
		// Clients use SSE, streams or long polls from a page whose origin is not in `--cors-allow-origins`. List the origin there,
		// instead of adding CORS headers in a proxy.
		effect("origin_refused", Clients, "origin not allowed"),
		// Address lists, bans or bad PROXY headers keep users out.
		effect("clients_blocked", Clients, "blocks clients"),
		// The clients' requests are invalid or time out.
		effect("requests_invalid", Clients, "invalid requests"),
		// Clients [report](/docs/guides/reports.md) that they get no token. Check the service that issues the tokens.
		effect("client_token", Clients, "clients get no token"),
		// Clients report that they reach no node. Check DNS, the firewall, the load balancer and the page's Content-Security-Policy.
		effect("client_connect", Clients, "clients cannot connect"),
		// Clients report that they get no subscription token.
		effect("client_subscribe", Clients, "clients cannot subscribe"),
		// Clients report that a handler fails. Compare the latest messages with what that version of the client expects.
		effect("client_handler", Clients, "handlers fail"),
		// [Samples](/docs/guides/reports.md#samples-of-logins) show that clients are connected to another fleet than their back end, or
		// have the token of another user.
		effect("client_misdirected", Clients, "wrong fleet or user"),
		// The application takes over 3 s to finish its messages. `pushctl top --by handled --group-by client` shows which version.
		effect("handlers_slow", Clients, "handlers are slow"),
		// Messages wait for over 3 s while clients try to connect, or a page keeps replacing its client and skips messages.
		effect("clients_reconnecting", Clients, "clients keep connecting"),
		// This is only a notice. Over three quarters of the sampled logins are not reported, so `reportUrl` is broken.
		effect("reports_missing", Clients, "reports are missing"),
		// This is only a notice. Clients report a failure or bring invalid tokens, but no token or back end vouches for their names.
		effect("clients_unverified", Clients, "unverified names"),
		// A [cohort](/docs/reference/health.md#incidents) of users has stopped answering, or disconnected users cannot return.
		effect("clients_gone", Clients, "clients are gone"),
		// The commands `up`, `publish`, `login` or `history` are refused.
		effect("commands_refused", Clients, "refuses commands"),
		// Logins or publish requests are slow, or are abandoned.
		effect("attempts_failing", Clients, "attempts fail"),
		// Messages are [dropped](/docs/protocol/codes.md#drop-reasons).
		effect("dropping", Delivery, "drops messages"),
		// Users get their messages late, or keep returning with the same position.
		effect("delivery_slow", Delivery, "delivers late"),
		// Clients repeatedly answer pings, acknowledge data or poll late.
		effect("clients_late", Delivery, "clients are behind"),
		// This is only a notice. Messages reach fewer clients than usual.
		effect("traffic_changed", Delivery, "traffic changed"),
		// Logins have stopped. This is only a notice if the users have closed their connections themselves, or if the publishes of a
		// token have stopped.
		effect("traffic_stopped", Delivery, "traffic stopped"),
		// The server API refuses the messages of a token.
		effect("publishes_refused", Delivery, "refuses publishes"),
		// A back end publishes its messages later after their `event_time` than its API token allows.
		effect("backend_late", BackEnds, "publishes are late"),
		// A back end's events are dropped.
		effect("webhooks_lost", BackEnds, "events are lost"),
		// The nodes' [test messages or logins](/docs/reference/health.md#the-continuous-check) fail.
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
