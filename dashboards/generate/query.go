package main

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// Expressions are written with short names for selectors: $S for the chosen targets, $s in front of more labels,
// and $G for all targets of the chosen groups.
const selector = `(\w+)(?:\$S|\$G|\{\$s,[^}]*\})`

var (
	// shortRate matches a rate or an increase whose window may hold only one sample.
	shortRate = regexp.MustCompile(`\b(rate|increase)\((` + selector + `)\[(?:\$__rate_interval|1m)\]\)`)
	// selection matches a selector, and the bracket or the offset after it.
	selection = regexp.MustCompile(selector + `(\[| offset \$__interval)?`)
)

// query turns an expression into PromQL with the variables of the scope.
func (s scope) query(expr string) string {
	expr = selection.ReplaceAllStringFunc(s.presentRates(expr), s.restrict)
	job, group := `job=~"$`+s.job+`"`, `group=~"$`+s.group+`"`
	if s.ungrouped {
		group = `group=~"$` + s.group + `|"`
	}
	labels := job + "," + group + `,instance=~"$` + s.node + `"`
	return strings.NewReplacer("$S", "{"+labels+"}", "$s,", labels+",", "$G", "{"+group+"}", "$J", "{"+job+"}").Replace(expr)
}

// restrict removes the shadows and the other programs from an instant selector, because "All" matches every instance.
// A range selector is restricted by the instant selector that it is combined with.
func (s scope) restrict(selected string) string {
	if strings.HasSuffix(selected, "[") {
		return selected
	}
	if strings.HasPrefix(selected, "go_") || strings.HasPrefix(selected, "process_") {
		selected = "(" + selected + " and on (job, instance) " + s.anchor + "$J)"
	}
	if s.withoutShadows {
		return "(" + selected + " unless on (job, instance) pushd_shadow$J == 1)"
	}
	return selected
}

// presentRates limits rates to the targets that still respond, and makes them fall back on the last two samples. Grafana
// derives $__rate_interval from the data source's setting, 15 s by default, whereas Prometheus scrapes every 60 s by default.
func (s scope) presentRates(expr string) string {
	return shortRate.ReplaceAllStringFunc(expr, func(call string) string {
		m := shortRate.FindStringSubmatch(call)
		fallback := "irate(" + m[2] + "[3m])"
		if m[1] == "increase" {
			fallback = "idelta(" + m[2] + "[3m]) >= 0" // a restart makes it negative
		}
		return "((" + call + " or " + fallback + ") and on (job, instance) " + cmp.Or(s.live, s.anchor) + "$S)"
	})
}

// scrapeTargets is the metric "up" of a program's targets, however long they have been down. In a job that also
// has other programs, a target counts if it has shown the anchor within a day.
func scrapeTargets(anchor string) string {
	return `(up$S unless on (job) (up$J == 1 unless on (job, instance) ` + anchor + `$J)` +
		` or up$S and on (job, instance) last_over_time(` + anchor + `$S[1d] @ end()))`
}

// productionTargets is scrapeTargets for the nodes, without the shadows that are down.
func productionTargets() string {
	return `(` + scrapeTargets("pushd_build_info") + ` unless on (job, instance) last_over_time(pushd_shadow$S[1d] @ end()) == 1)`
}

// nodeName is the legend of a series that belongs to one node.
const nodeName = "{{node_name}}"

// named gives each series of expr the label node_name, if the legend shows it. A target that
// reports no name, such as a keeper, keeps its address.
func named(expr, legend string) string {
	if !strings.Contains(legend, nodeName) {
		return expr
	}
	const names = `last_over_time(pushd_node_info$G[5m]) or on (instance) label_join(up$G, "node_name", "", "instance")`
	// Without the group, all panels list the nodes in the same order.
	return `sum without (group) ((` + expr + `) * on (instance) group_left (node_name) topk by (instance) (1, group by (instance, node_name) (` + names + `)))`
}

// byNode reports whether a line has a series for each node.
func (l line) byNode() bool {
	return strings.Contains(l.legend, nodeName) || strings.Contains(l.legend, "{{instance}}")
}

// nodesShown is the number of nodes that a line by node shows.
func (l line) nodesShown() int {
	if strings.Count(l.legend, "{{") > 1 { // each node has several series
		return 3
	}
	return 8
}

// worst keeps the worst nodes of the whole time range. A plain topk would choose other nodes at each step.
func (l line) worst(style look) string {
	choose, extreme, overTime := "topk", "max", "max"
	if style.less {
		choose, extreme, overTime = "bottomk", "min", "min"
	}
	if style.lasting {
		overTime = "avg"
	}
	return fmt.Sprintf(`(%[1]s) and on (instance) %s(%d, %s by (instance) (%s_over_time((%[1]s)[$__range:$__interval] @ end())))`,
		l.expr, choose, l.nodesShown(), extreme, overTime)
}
