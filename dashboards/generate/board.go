package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// object is a piece of a dashboard in Grafana's form.
type object map[string]any

// board is one dashboard while it is made. Expressions are written with short
// names for selectors: $S for the chosen targets, $s in front of more labels,
// and $G for all nodes of the chosen groups.
type board struct {
	name, title, about, anchor string

	marks, panels []object
	y, x, row     int // where the next panel goes, and the height of the line
}

const (
	gridWidth  = 24
	statHeight = 4
	height     = 8
)

// productionAnchor is the anchor of the dashboards about production, which leave shadows out.
const productionAnchor = "pushd_build_info"

// anchor is the metric that tells the variables which targets there are.
func newBoard(name, title, about, anchor string) *board {
	return &board{name: name, title: title, about: about, anchor: anchor, marks: []object{}}
}

// prometheus is the data source that the variable of this name chooses.
func prometheus() object { return object{"type": "prometheus", "uid": "${datasource}"} }

// query puts the selectors in.
func query(expr string) string {
	return strings.NewReplacer(
		"$S", `{job=~"$job",group=~"$group",instance=~"$node"}`,
		"$s,", `job=~"$job",group=~"$group",instance=~"$node",`,
		"$G", `{group=~"$group"}`,
	).Replace(atSlowScrapes(expr))
}

// shortRate matches a rate or an increase whose window may hold only one sample.
var shortRate = regexp.MustCompile(`\b(rate|increase)\((\w+(?:\$S|\$G|\{[^}]*\}))\[(?:\$__rate_interval|1m)\]\)`)

// atSlowScrapes makes rates fall back on the last two samples of a series that still exists. Grafana derives
// $__rate_interval from the data source's setting, 15 s by default, whereas Prometheus scrapes every 60 s by default.
func atSlowScrapes(expr string) string {
	return shortRate.ReplaceAllStringFunc(expr, func(call string) string {
		m := shortRate.FindStringSubmatch(call)
		fallback := "irate(" + m[2] + "[3m])"
		if m[1] == "increase" {
			fallback = "idelta(" + m[2] + "[3m]) >= 0" // a restart makes it negative
		}
		return "(" + call + " or " + fallback + " and " + m[2] + ")"
	})
}

// nodeName is the legend of a series that belongs to one node.
const nodeName = "{{node_name}}"

// named gives each series of expr the label node_name, if the legend shows it. A target that
// reports no name, such as a keeper or a node of release 0.2.0, keeps its address.
func named(expr, legend string) string {
	if !strings.Contains(legend, nodeName) {
		return expr
	}
	const names = `last_over_time(pushd_node_info$G[5m]) or on (instance) label_join(up$G, "node_name", "", "instance")`
	// Without the group, all panels list the nodes in the same order, and so in the same colours.
	return `sum without (group) ((` + expr + `) * on (instance) group_left (node_name) topk by (instance) (1, group by (instance, node_name) (` + names + `)))`
}

// variables choose the data source, the job, the group (a label that the
// scrape configuration gives) and the node. All jobs and nodes are those that
// have the anchor, so that other programs stay out; all groups are everything,
// targets without the label too.
func variables(anchor string, withoutShadows bool) []object {
	values := func(name, label, query, all string) object {
		v := object{"name": name, "label": label, "type": "query", "query": object{"qryType": 1, "query": query, "refId": "values"},
			"definition": query, "datasource": prometheus(), "refresh": 2, "includeAll": true, "multi": true, "sort": 1,
			"current": object{"text": "All", "value": "$__all"}}
		if all != "" {
			v["allValue"] = all
		}
		return v
	}
	targets := anchor + `{job=~"$job",group=~"$group"}`
	node := values("node", "instance", "label_values("+targets+", instance)", "")
	if withoutShadows { // label_values takes only a selector
		node = values("node", "instance", "query_result(last_over_time("+targets+"[$__range]) unless on (job, instance) last_over_time(pushd_shadow[$__range]) == 1)", "")
		node["query"].(object)["qryType"] = 3
		node["regex"] = `/\binstance="([^"]+)"/`
	}
	return []object{
		{"name": "datasource", "label": "data source", "type": "datasource", "query": "prometheus", "refresh": 1,
			"includeAll": false, "multi": false, "sort": 0, "current": object{"text": "default", "value": "default"}},
		values("job", "job", "label_values("+anchor+", job)", ""),
		values("group", "group", fmt.Sprintf(`label_values(%s{job=~"$job"}, group)`, anchor), ".*"),
		node,
	}
}

// knobChanges marks when knobs changed, as mark does.
func (b *board) knobChanges(expr, title, text string) {
	b.mark("knob changes", "purple", expr, title, text)
}

// mark marks the times at which expr has a sample.
func (b *board) mark(name, color, expr, title, text string) {
	b.marks = append(b.marks, object{"name": name, "datasource": prometheus(), "enable": true, "hide": false,
		"iconColor": color, "expr": query(named(expr, title)), "step": "30s", "titleFormat": title, "textFormat": text})
}

// add places a panel behind the last one, on the next line if it is too wide.
func (b *board) add(width, tall int, p object) {
	if b.x+width > gridWidth {
		b.newLine()
	}
	p["id"] = len(b.panels) + 1
	p["gridPos"] = object{"h": tall, "w": width, "x": b.x, "y": b.y}
	b.x, b.row = b.x+width, max(b.row, tall)
	b.panels = append(b.panels, p)
}

func (b *board) newLine() { b.y, b.x, b.row = b.y+b.row, 0, 0 }

// head begins a part with a line of its own.
func (b *board) head(title string) {
	b.newLine()
	b.add(gridWidth, 1, object{"type": "row", "title": title, "collapsed": false})
	b.newLine()
}

// File is the dashboard's name in the folder.
func (b *board) File() string { return b.name + ".json" }

// JSON is the dashboard as Grafana reads it, with the signs of expressions left
// readable. Grafana brings the form of schemaVersion up to date when it loads it.
func (b *board) JSON() ([]byte, error) {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(object{"uid": "pushfleet-" + b.name, "title": "pushfleet / " + b.title, "description": b.about,
		"tags": []string{"pushfleet"}, "timezone": "browser", "editable": true, "refresh": "10s",
		"graphTooltip":  1, // one crosshair for all panels
		"schemaVersion": 42, "version": 1, "time": object{"from": "now-1h", "to": "now"},
		"annotations": object{"list": b.marks}, "templating": object{"list": variables(b.anchor, b.anchor == productionAnchor)},
		"links": []object{{"title": "pushfleet", "type": "dashboards", "tags": []string{"pushfleet"}, "asDropdown": true,
			"keepTime": true, "includeVars": true}},
		"panels": b.panels})
	return out.Bytes(), err
}
