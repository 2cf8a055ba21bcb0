package main

const (
	aboutLogins   = "Clients that wait for their turn to log in, including those that were told to return later."
	aboutUnserved = "Connected users who answer, but lose messages, get them late or lack a subscription."
	aboutSilent   = "Connected users whose clients do not answer, such as sleeping phones. A few percent are normal."
)

// fleetBoard answers: are all nodes well, and which one is not?
func fleetBoard() *board {
	b := newBoard("fleet", "Fleet", "Overview of all nodes: traffic, queues and dropped messages.", production())
	nodeChanges(b)
	nodes := productionTargets()
	readiness := `(pushd_ready$S or on (job, instance) 0 * ` + nodes + `)`
	problems := `(pushd_problem$S or label_replace(1 - ` + nodes + ` > 0, "reason", "node_down", "", "")` +
		` or label_replace(1 - pushd_keeper_connected$S > 0 and pushd_knob_fleet_revision$S > 0, "reason", "keeper_lost", "", ""))`
	const drift = `pushd_knob_drift$S > 0 or pushd_knob_drift$S and pushd_keeper_connected$S == 1`
	const requests = `sum by (kind) (rate(pushd_requests_total$S[$__rate_interval]))`
	const refused = `sum by (kind) (rate(pushd_requests_failed_total$S[$__rate_interval]))`
	b.add(5, statHeight, figure("Connected users: served", look{unit: "short", about: "Connected users who get their messages in time. A user on several nodes counts on each."}, `sum(pushd_served_users$S)`))
	b.add(5, statHeight, figure("Connected users: unserved", look{unit: "short", warn: []float64{1}, about: aboutUnserved}, `sum(pushd_unserved_users$S)`))
	b.add(5, statHeight, figure("Connected users: silent", look{unit: "short", about: aboutSilent}, `sum(pushd_silent_users$S)`))
	b.add(5, statHeight, figure("Locked-out users", look{unit: "short", warn: []float64{1}, about: "Users of the whole fleet who cannot log in, or keep returning without getting their messages."}, `max(pushd_locked_out_users$S)`))
	b.add(4, statHeight, figure("Waiting logins", look{unit: "short", warn: []float64{100, 10000}, about: aboutLogins}, `sum(pushd_logins_waiting$S)`))
	b.add(12, height, graph("Affected users", look{problem: true, allClear: "no incident", unit: "short", soft: 1, about: "By application, as in pushctl status, which also names the likely cause. An incident that counts only messages is at 0 here: see its share."}, affected("pushd_impact_users")))
	b.add(12, height, graph("Affected share of users or messages", look{warn: []float64{aboveZero, 0.25}, problem: true, allClear: "no incident", unit: "percentunit", soft: 0.25, about: "By application. An incident is critical from 25 %."}, affected("pushd_impact_ratio")))
	b.add(24, height, graph("Users whose clients report a failure", look{problem: true, allClear: "no report", unit: "short", soft: 1, about: "By the stage that fails. pushctl status names the reason and the version of the clients."},
		line{`max by (stage) (pushd_reported_users$S > 0)` + orAllClear("stage", "no report"), "{{stage}}"}))
	b.add(12, height, graph("Success rates", look{less: true, warn: []float64{0.75, 0.99}, unit: "percentunit", percent: true, about: "Includes retries, and is 100 % without requests. pushctl status shows each application and its top error."},
		line{`1 - ` + refused + ` / clamp_min(` + requests + `, 1e-9)`, "{{kind}}"}))
	b.add(12, height, graph("Nodes with each problem", look{problem: true, allClear: "no problem", unit: "short", soft: 1, stack: true, about: "pushctl status describes the problems."},
		line{`sum by (reason) ` + problems + orAllClear("reason", "no problem"), "{{reason}}"}))
	b.add(6, statHeight, figure("Nodes ready", look{about: "Nodes that accept new connections."}, `sum`+readiness))
	b.add(6, statHeight, figure("Nodes in total", look{about: "Scrape targets, including those that are down."}, `count`+readiness))
	b.add(6, statHeight, figure("Nodes not ready", look{warn: []float64{1, 2}, about: "Down, starting or draining. pushctl status lists them."}, `sum(1 - `+readiness+`)`))
	b.add(6, statHeight, figure("Problems", look{warn: []float64{1, 5}, about: "Problems that the nodes report, and nodes that are down. pushctl status describes them."}, `sum`+problems+` or `+zeroWhileScraped))
	b.add(5, statHeight, figure("Connections", look{unit: "short"}, `sum(pushd_connections$S)`))
	b.add(5, statHeight, figure("Delivered per second", look{unit: "short"}, `sum(rate(pushd_delivered_total$S[$__rate_interval]))`))
	b.add(5, statHeight, figure("Lost per second", look{unit: "short", warn: []float64{0.1, 10}, decimals: 2, about: aboutLost}, `sum(rate(pushd_lost_total$S[$__rate_interval]))`))
	b.add(5, statHeight, figure("Oldest queued message", look{unit: "s", warn: []float64{1, 5}, decimals: 3, about: "On the worst node. pushctl top --by wait lists the affected connections."}, `max(pushd_queued_oldest_seconds$S)`))
	b.add(4, statHeight, figure("Knob drift", look{warn: []float64{1, 5}, about: "Knobs that differ from the keepers' values; unknown without keepers. See pushctl knob drift."}, `sum(`+drift+`)`))

	b.head("Traffic")
	b.add(8, height, graph("Connections", look{unit: "short"}, line{`sum(pushd_connections$S)`, "all nodes"}))
	b.add(8, height, graph("Connections by node", look{unit: "short"}, line{`sum by (instance) (pushd_connections$S)`, nodeName}))
	b.add(8, height, graph("Waiting logins by node", look{unit: "short", soft: 10, warn: []float64{100, 10000}, about: aboutLogins}, line{`pushd_logins_waiting$S`, nodeName}))
	b.add(8, height, graph("Messages per second", look{unit: "short", about: "Absent: messages sent to a user without a connection."},
		line{`sum(rate(pushd_delivered_total$S[$__rate_interval]))`, "delivered"},
		line{`sum(rate(pushd_published_total$S[$__rate_interval]))`, "published"},
		line{`sum(rate(pushd_received_total$S[$__rate_interval]))`, "from clients"},
		line{`sum(rate(pushd_absent_total$S[$__rate_interval]))`, "to absent users"}))
	b.add(8, height, graph("Delivered per second by node", look{unit: "short"}, line{`sum by (instance) (rate(pushd_delivered_total$S[$__rate_interval]))`, nodeName}))
	b.add(8, height, graph("Longest wait to log in by node", look{unit: "s", soft: 1, warn: []float64{1, 10}}, line{`pushd_logins_oldest_seconds$S`, nodeName}))

	b.head("Latency and reliability")
	b.add(8, height, graph("Delivery latency", look{unit: "s", log: true, about: "Time from reading a message at the server API to writing it to the socket, across all nodes."},
		quantiles("pushd_deliver_latency_seconds", "$S")...))
	b.add(8, height, graph("Oldest queued message by node", look{warn: []float64{1, 5}, problem: true, unit: "s", soft: 1}, line{`pushd_queued_oldest_seconds$S`, nodeName}))
	b.add(8, height, timely("Delivered within 1 s", "pushd", "sum", "within 1 s"))
	b.add(12, height, handled("pushd", "sum", "all nodes"))
	b.add(12, height, graph("Users whose handling is measured", look{unit: "short", soft: 1, about: "Their clients use our libraries over WebSockets. The others count as served once a message is written."},
		line{`sum(pushd_measured_users$S)`, "measured"}))

	b.head("Drops, connects and disconnects")
	b.add(8, height, graph("Dropped per second by reason", look{problem: true, unit: "short", soft: 1, stack: true}, dropped()))
	b.add(8, height, graph("Closed per second by reason", look{problem: true, allClear: "client", unit: "short", stack: true}, closed()))
	b.add(8, height, graph("Accepted per second by node", look{unit: "short", about: "A reconnect storm shows up here first."}, line{`sum by (instance) (rate(pushd_accepted_total$S[$__rate_interval]))`, nodeName}))

	b.head("Links, store and back ends")
	b.add(8, height, linkWait())
	b.add(8, height, storedMessages())
	b.add(8, height, graph("Longest wait for a back end", look{warn: []float64{1, 10}, problem: true, unit: "s", soft: 1, about: "Age of the oldest event that the back end (--events-url) has not accepted."}, line{`pushd_events_oldest_seconds$S`, nodeName}))

	b.head("Resource use")
	b.add(8, height, graph("CPU by node", look{unit: "short", about: "Cores in use by the process. CPU alone does not show whether a node is busy: see the run queue in Runtime and kernel."},
		line{`rate(pushd_cpu_user_seconds_total$S[$__rate_interval]) + rate(pushd_cpu_system_seconds_total$S[$__rate_interval])`, nodeName}))
	b.add(8, height, graph("Memory by node", look{unit: "bytes", about: "Proportional set size."}, line{`pushd_memory_pss_bytes$S`, nodeName}))
	b.add(8, height, graph("Memory per connection", look{unit: "bytes"}, line{`pushd_memory_per_connection_bytes$S`, nodeName}))

	b.head("Nodes")
	b.add(gridWidth, height, table("Nodes", look{about: "Nodes that are not ready come first."},
		column{`sum by (instance) ` + readiness, "ready", ""},
		column{`sum by (instance) (pushd_connections$S)`, "connections", ""},
		column{`sum by (instance) (rate(pushd_delivered_total$S[1m]))`, "delivered/s", "short"},
		column{`sum by (instance) (rate(pushd_lost_total$S[1m]))`, "lost/s", "short"},
		column{`sum by (instance) (pushd_queued_messages$S)`, "queued", ""},
		column{`sum by (instance) (pushd_queued_oldest_seconds$S)`, "oldest", "s"},
		column{`sum by (instance) (rate(pushd_cpu_user_seconds_total$S[1m]) + rate(pushd_cpu_system_seconds_total$S[1m]))`, "cores", "short"},
		column{`sum by (instance) (pushd_memory_pss_bytes$S)`, "memory", "bytes"},
		column{`sum by (instance) (pushd_knob_fleet_revision$S)`, "revision", ""},
		column{`sum by (instance) (pushd_knob_drift$S)`, "drift", ""},
		column{`sum by (instance) (pushd_uptime_seconds$S)`, "uptime", "s"}))
	return b
}

const aboutLost = "Messages that were dropped, reported as a gap, or sent to a group that the client was refused. pushctl top --by lost lists the connections."

// timely draws the share of the owed messages that were delivered in time. prefix begins the names of the two metrics.
func timely(title, prefix, sum, legend string) object {
	rate := func(what string) string {
		return sum + ` (rate(` + prefix + `_` + what + `_total$S[$__rate_interval]))`
	}
	return graph(title, look{unit: "percentunit", percent: true, less: true, warn: []float64{0.75, 0.99}, about: "Share of the messages that were owed to clients. Lost messages count as late. It is 100 % while nothing is owed."},
		line{`1 - (` + rate("owed") + ` - ` + rate("timely") + `) / clamp_min(` + rate("owed") + `, 1e-9)`, legend})
}

// handled draws the mean time from publish to handled. prefix begins the names of the two metrics.
func handled(prefix, sum, legend string) object {
	rate := func(what string) string {
		return sum + ` (rate(` + prefix + `_receipted_` + what + `$S[$__rate_interval]))`
	}
	return graph("From publish to handled", look{unit: "s", soft: 1, warn: []float64{1, 3}, about: "Mean time until the application has finished a message, and 0 without receipts. pushctl top --by handled lists the slowest connections."},
		line{rate("seconds_total") + ` / clamp_min(` + rate("total") + `, 1e-9)`, legend})
}

// zeroWhileScraped is 0 if any node responds, and missing otherwise.
const zeroWhileScraped = `0 * count(pushd_ready$S)`

// orAllClear continues an expression with a line at 0, for the times at which nodes respond and report nothing.
func orAllClear(label, name string) string {
	return ` or on () label_replace(` + zeroWhileScraped + `, "` + label + `", "` + name + `", "", "")`
}

// affected is a line for each application. Every node reports the figures of the whole fleet.
func affected(metric string) line {
	byApp := `label_replace(max by (application) (` + metric + `$S), "application", "users", "application", "")`
	return line{byApp + orAllClear("application", "no incident"), "{{application}}"}
}

// dropped and closed are lines per reason, of those that occur and of the most
// usual one.
func dropped() line { return byReason("pushd_dropped_total", "overflow") }

func closed() line { return byReason("pushd_closed_total", "slow") }

func byReason(name, usual string) line {
	rate := func(selector string) string {
		return "sum by (reason) (rate(" + name + selector + "[$__rate_interval]))"
	}
	return line{rate("$S") + " > 0 or " + rate(`{$s,reason="`+usual+`"}`), "{{reason}}"}
}

// quantiles are lines of a histogram over all that the selector chooses.
func quantiles(name, selector string) []line {
	var out []line
	for _, q := range []struct{ q, legend string }{{"0.5", "p50"}, {"0.99", "p99"}, {"0.999", "p99.9"}} {
		out = append(out, line{`histogram_quantile(` + q.q + `, sum by (le) (rate(` + name + `_bucket` + selector + `[$__rate_interval])))`, q.legend})
	}
	return out
}

// counts is the expression of a heat map: how many per bucket.
func counts(name, selector string) string {
	return `sum by (le) (increase(` + name + `_bucket` + selector + `[$__rate_interval]))`
}
