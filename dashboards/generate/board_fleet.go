package main

const (
	aboutUnserved = "Connected users who answer, but lose messages, get them late or lack a subscription."
	aboutSilent   = "Connected users whose clients do not answer, such as sleeping phones. A few percent are normal."
)

// fleetBoard answers: are all nodes well, and which one is not?
func fleetBoard() *board {
	b := newBoard("fleet", "Fleet", "Overview of all nodes: traffic, queues and dropped messages.", productionAnchor)
	nodeChanges(b)
	// A node that is down has no metrics, so the total counts the scrape targets of the jobs that have nodes.
	const ready, total = `(sum(pushd_ready$S) or vector(0))`, `count(up$S and on (job) last_over_time(pushd_build_info$G[1h]))`
	const requests = `sum by (kind) (rate(pushd_requests_total$S[$__rate_interval]))`
	const refused = `sum by (kind) (rate(pushd_requests_failed_total$S[$__rate_interval]))`
	b.add(8, statHeight, figure("Connected users: served", look{unit: "short", about: "Connected users who get their messages in time. A user on several nodes counts on each."}, `sum(pushd_served_users$S)`))
	b.add(8, statHeight, figure("Connected users: unserved", look{unit: "short", about: aboutUnserved}, `sum(pushd_unserved_users$S)`))
	b.add(8, statHeight, figure("Connected users: silent", look{unit: "short", about: aboutSilent}, `sum(pushd_silent_users$S)`))
	b.add(12, height, graph("Affected users", look{problem: true, allClear: "no incident", unit: "short", soft: 1, about: "By application, as in pushctl status, which also names the likely cause."}, affected("pushd_impact_users")))
	b.add(12, height, graph("Affected share of users or messages", look{problem: true, allClear: "no incident", unit: "percentunit", soft: 0.25, about: "By application. An incident is critical from 25 %."}, affected("pushd_impact_ratio")))
	b.add(12, height, graph("Success rates", look{unit: "percentunit", percent: true, about: "Includes retries, and is 100 % without requests. pushctl status shows each application and its top error."},
		line{`1 - ` + refused + ` / clamp_min(` + requests + `, 1e-9)`, "{{kind}}"}))
	b.add(12, height, graph("Nodes with each problem", look{problem: true, allClear: "no problem", unit: "short", soft: 1, stack: true, about: "pushctl status describes the problems."},
		line{`sum by (reason) (pushd_problem$S) or on () label_replace(vector(0), "reason", "no problem", "", "")`, "{{reason}}"}))
	b.add(6, statHeight, figure("Nodes ready", look{about: "Nodes that accept new connections."}, ready))
	b.add(6, statHeight, figure("Nodes in total", look{about: "Scrape targets, including those that are down."}, total))
	b.add(6, statHeight, figure("Nodes not ready", look{warn: []float64{1, 2}, about: "Down, starting or draining. pushctl status lists them."}, total+` - `+ready))
	b.add(6, statHeight, figure("Problems", look{warn: []float64{1, 5}, about: "Problems reported by the nodes. pushctl status describes them."}, `sum(pushd_problem$S) or vector(0)`))
	b.add(5, statHeight, figure("Connections", look{unit: "short"}, `sum(pushd_connections$S)`))
	b.add(5, statHeight, figure("Delivered per second", look{unit: "short"}, `sum(rate(pushd_delivered_total$S[$__rate_interval]))`))
	b.add(5, statHeight, figure("Lost per second", look{unit: "short", warn: []float64{0.1, 10}, decimals: 2, about: aboutLost}, `sum(rate(pushd_lost_total$S[$__rate_interval]))`))
	b.add(5, statHeight, figure("Oldest queued message", look{unit: "s", warn: []float64{1, 5}, decimals: 3, about: "On the worst node. pushctl top --by wait lists the affected connections."}, `max(pushd_queued_oldest_seconds$S)`))
	b.add(4, statHeight, figure("Knob drift", look{warn: []float64{1, 5}, about: "Knobs that differ from the keepers' values. See pushctl knob drift."}, `sum(pushd_knob_drift$S)`))

	b.head("Traffic")
	b.add(8, height, graph("Connections by node", look{unit: "short", stack: true}, line{`sum by (instance) (pushd_connections$S)`, nodeName}))
	b.add(8, height, graph("Delivered per second by node", look{unit: "short", stack: true}, line{`sum by (instance) (rate(pushd_delivered_total$S[$__rate_interval]))`, nodeName}))
	b.add(8, height, graph("Published and received per second", look{unit: "short", about: "Absent: messages sent to a user without a connection."},
		line{`sum(rate(pushd_published_total$S[$__rate_interval]))`, "published"},
		line{`sum(rate(pushd_absent_total$S[$__rate_interval]))`, "to absent users"},
		line{`sum(rate(pushd_received_total$S[$__rate_interval]))`, "received from clients"}))

	b.head("Latency and reliability")
	b.add(8, height, graph("Delivery latency", look{unit: "s", log: true, about: "Time from reading a message at the server API to writing it to the socket, across all nodes."},
		quantiles("pushd_deliver_latency_seconds", "$S")...))
	b.add(8, height, graph("Oldest queued message by node", look{problem: true, unit: "s", soft: 1}, line{`pushd_queued_oldest_seconds$S`, nodeName}))
	b.add(8, height, timely("Delivered within 1 s", "pushd", "sum", "within 1 s"))

	b.head("Drops, connects and disconnects")
	b.add(8, height, graph("Dropped per second by reason", look{problem: true, unit: "short", soft: 1, stack: true}, dropped()))
	b.add(8, height, graph("Closed per second by reason", look{unit: "short", stack: true}, closed()))
	b.add(8, height, graph("Accepted per second by node", look{unit: "short", stack: true, about: "A reconnect storm shows up here first."}, line{`sum by (instance) (rate(pushd_accepted_total$S[$__rate_interval]))`, nodeName}))

	b.head("Links, store and back ends")
	b.add(8, height, linkWait())
	b.add(8, height, storedMessages())
	b.add(8, height, graph("Longest wait for a back end", look{problem: true, unit: "s", soft: 1, about: "Age of the oldest event that the back end (--events-url) has not accepted."}, line{`pushd_events_oldest_seconds$S`, nodeName}))

	b.head("Resource use")
	b.add(8, height, graph("CPU by node", look{unit: "short", about: "Cores in use by the process. CPU alone does not show whether a node is busy: see the run queue in Runtime and kernel."},
		line{`rate(pushd_cpu_user_seconds_total$S[$__rate_interval]) + rate(pushd_cpu_system_seconds_total$S[$__rate_interval])`, nodeName}))
	b.add(8, height, graph("Memory by node", look{unit: "bytes", about: "Proportional set size."}, line{`pushd_memory_pss_bytes$S`, nodeName}))
	b.add(8, height, graph("Memory per connection", look{unit: "bytes"}, line{`pushd_memory_per_connection_bytes$S`, nodeName}))

	b.head("Nodes")
	b.add(gridWidth, height, table("Nodes", look{},
		column{`sum by (instance) (pushd_ready$S)`, "ready", ""},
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
	return graph(title, look{unit: "percentunit", percent: true, about: "Share of the messages that were owed to clients. Lost messages count as late. It is 100 % while nothing is owed."},
		line{`1 - (` + rate("owed") + ` - ` + rate("timely") + `) / clamp_min(` + rate("owed") + `, 1e-9)`, legend})
}

// affected is a line for each application. Every node reports the figures of the whole fleet.
func affected(metric string) line {
	byApp := `label_replace(max by (application) (` + metric + `$S), "application", "users", "application", "")`
	return line{byApp + ` or on () label_replace(vector(0), "application", "no incident", "", "")`, "{{application}}"}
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

// nodeChanges marks when a chosen node was changed: its knobs, or its program.
func nodeChanges(b *board) {
	changed := `changes(pushd_knob_revision$S[3m]) > 0`
	if b.name != "tee" { // an experiment changes its shadow's knobs every few seconds
		changed += ` unless on (job, instance) pushd_shadow$S == 1`
	}
	b.knobChanges(changed, "knobs changed on {{node_name}}", "pushctl knob history NAME shows who changed a knob and why")
	b.mark("upgrades", "blue", `changes(pushd_upgrades_total$S[3m]) > 0`, "{{node_name}} was upgraded", "pushctl timeline shows the versions and who started it")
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
