package main

// appsBoard compares the applications that share a fleet.
func appsBoard() *board {
	b := newBoard("apps", "Applications", "Connections, traffic, limits and back ends of the applications that nodes declare with --app.", production())
	nodeChanges(b)
	level := func(name string) line { return line{`sum by (application) (` + name + `$S)`, "{{application}}"} }
	rate := func(name string) line {
		return line{`sum by (application) (rate(` + name + `$S[$__rate_interval]))`, "{{application}}"}
	}
	b.head("Service")
	b.add(8, height, graph("Served users", look{unit: "short"},
		line{`sum by (application) (pushd_app_users$S - pushd_app_unserved_users$S - pushd_app_silent_users$S)`, "{{application}}"}))
	b.add(8, height, graph("Unserved users", look{problem: true, unit: "short", soft: 1, about: aboutUnserved}, level("pushd_app_unserved_users")))
	b.add(8, height, graph("Silent users", look{unit: "short", soft: 1, about: aboutSilent}, level("pushd_app_silent_users")))
	b.add(8, height, handled("pushd_app", "sum by (application)", "{{application}}"))
	b.add(8, height, timely("Delivered within 1 s", "pushd_app", "sum by (application)", "{{application}}"))
	b.add(8, height, graph("Lost per second", look{problem: true, unit: "short", soft: 1, about: aboutLost}, rate("pushd_app_lost_total")))

	b.head("Traffic")
	b.add(8, height, graph("Connections", look{unit: "short", stack: true}, level("pushd_app_connections")))
	b.add(8, height, graph("Published per second", look{unit: "short", stack: true, about: "pushctl top tokens lists the publishers."}, rate("pushd_app_published_total")))
	b.add(8, height, graph("Delivered per second", look{unit: "short", stack: true}, rate("pushd_app_delivered_total")))

	b.head("Drops and limits")
	b.add(12, height, graph("Dropped per second", look{problem: true, unit: "short", soft: 1}, rate("pushd_app_dropped_total")))
	b.add(12, height, graph("Refused per second by limit", look{problem: true, unit: "short", soft: 1, about: "Refused connections and messages, by the application limit (knob) that was exceeded."},
		line{`sum by (application, knob) (rate(pushd_app_refused_total$S[$__rate_interval]))`, "{{application}} {{knob}}"}))

	b.head("Back ends")
	b.add(8, height, graph("Client messages per second", look{unit: "short", soft: 1}, rate("pushd_app_up_total")))
	b.add(8, height, graph("Queued events", look{unit: "short", soft: 1}, level("pushd_app_events_queued")))
	b.add(8, height, graph("Events dropped per second", look{problem: true, unit: "short", soft: 1}, rate("pushd_app_events_dropped_total")))
	return b
}
