package check

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

const (
	stateFailed = "failed"
	stateUnsure = "unsure"
	stateOK     = "ok"
)

// states is ordered from worst to best.
var states = []string{stateFailed, stateUnsure, stateOK}

type report struct {
	State     string    `json:"state"`
	Addresses []address `json:"addresses"` // the worst first
}

type address struct {
	Node  string   `json:"node,omitempty"` // empty for the public address
	URL   string   `json:"url,omitempty"`
	Tests []result `json:"tests"`

	silent bool // the node's API did not respond
	peers  int  // the node's links
	cutOff bool // one of them carries no messages
}

type result struct {
	Name   string   `json:"name"`
	State  string   `json:"state"`
	Steps  []timing `json:"steps,omitempty"` // those that succeeded
	Detail string   `json:"detail,omitempty"`
	Cause  string   `json:"cause,omitempty"`
	Advice string   `json:"advice,omitempty"`
	Server string   `json:"server,omitempty"`
}

type timing struct {
	Name    string  `json:"name"`
	Seconds float64 `json:"seconds"`
}

func since(name string, start time.Time) timing { return timing{name, time.Since(start).Seconds()} }

func (t timing) String() string { return t.Name + " " + units.Seconds(t.Seconds) }

func skipped(why string) result { return result{Name: "node", State: stateUnsure, Detail: why} }

func (r result) failed(cause, detail string) result {
	r.State, r.Cause, r.Detail, r.Advice = stateFailed, cause, detail, causes[cause].advice
	if causes[cause].unsure {
		r.State = stateUnsure
	}
	return r
}

// rank is the index in states of the worst result.
func (a address) rank() int {
	rank := len(states) - 1
	for _, r := range a.Tests {
		rank = min(rank, slices.Index(states, r.State))
	}
	return rank
}

func (a address) has(causes ...string) bool {
	return slices.ContainsFunc(a.Tests, func(r result) bool { return slices.Contains(causes, r.Cause) })
}

// passed reports whether a transport has completed a step.
func (a address) passed(step string) bool {
	return slices.ContainsFunc(a.Tests, func(r result) bool {
		return slices.ContainsFunc(r.Steps, func(t timing) bool { return t.Name == step })
	})
}

func (a address) replace(with string, guesses ...string) {
	for i, r := range a.Tests {
		if slices.Contains(guesses, r.Cause) {
			a.Tests[i] = r.failed(with, r.Detail)
		}
	}
}

// dropGuesses withdraws the causes that the results of the other transports contradict.
func (a address) dropGuesses() {
	if a.has("proxy_limit") {
		a.replace("proxy_limit", "buffering")
	}
	if !a.passed("deliver") {
		a.replace("no_delivery", "buffering", "upgrade_stripped", "idle_closed")
	}
	if a.has("no_delivery") { // buffering spares WebSockets and polls
		a.replace("no_delivery", "buffering")
	}
	if a.has("refused") { // a missing Upgrade header spares the other transports
		a.replace("refused", "upgrade_stripped")
	}
	if a.passed("60 KB message") {
		a.replace("unreliable", "mtu")
	}
}

// compareWithNodes corrects the causes at the public address by what the nodes show directly.
func (a address) compareWithNodes(addresses []address) {
	nodes := slices.DeleteFunc(slices.Clone(addresses), func(n address) bool { return n.Node == "" })
	some := func(holds func(address) bool) bool { return slices.ContainsFunc(nodes, holds) }
	if some(func(n address) bool { return n.cutOff }) && !some(func(n address) bool { return n.silent }) {
		a.replace("partition", "buffering", "no_delivery", "resume", "unreliable")
	}
	if some(func(n address) bool { return !n.passed("resume") }) {
		a.replace("resume", "query_dropped")
		return
	}
	a.replace("resume_elsewhere", "resume")
	if a.passed("connect") && !some(func(n address) bool { return n.peers >= len(nodes) }) {
		a.replace("foreign_node", "credential")
	}
}

// hasBadNode ignores nodes that cannot be reached if no node can, because a firewall may admit only the proxy.
func hasBadNode(addresses []address) bool {
	var reached, unreached bool
	for _, a := range addresses {
		switch {
		case a.Node == "":
		case a.silent || a.has("dns", "port_closed", "firewall"):
			unreached = true
		case slices.ContainsFunc(a.Tests, func(r result) bool { return r.State == stateFailed && r.Cause != "store" }):
			return true
		case a.URL != "":
			reached = true
		}
	}
	return reached && unreached
}

func newReport(addresses []address) report {
	addresses = slices.Clone(addresses)
	badNode := hasBadNode(addresses)
	for _, a := range addresses {
		a.dropGuesses()
		if a.Node == "" {
			a.compareWithNodes(addresses)
		}
		if a.Node == "" && badNode {
			a.replace("node", "buffering", "idle_closed", "proxy_limit", "proxy_upstream", "unreliable", "no_delivery", "resume", "resume_elsewhere", "refused")
		}
	}
	slices.SortStableFunc(addresses, func(a, b address) int { return a.rank() - b.rank() })
	return report{State: states[addresses[0].rank()], Addresses: addresses}
}

func (r report) lines() []string { return app.Blocks(r.Addresses, address.lines) }

func (a address) lines() []string {
	lines := []string{table.Safe(strings.TrimSpace(a.Node + "  " + a.URL))}
	var advice []string
	for _, r := range a.Tests {
		var parts []string
		for _, step := range r.Steps {
			parts = append(parts, step.String())
		}
		if r.Detail != "" {
			parts = append(parts, r.Detail)
		}
		if r.State != stateOK && r.Server != "" {
			parts = append(parts, "Server: "+r.Server)
		}
		state := strings.Replace(r.State, stateFailed, "FAIL", 1)
		lines = append(lines, fmt.Sprintf("%-6s  %-11s  %s", state, r.Name, table.Safe(strings.Join(parts, ", "))))
		if r.Advice != "" && !slices.Contains(advice, r.Advice) {
			advice = append(advice, r.Advice)
		}
	}
	return append(lines, advice...)
}

// outcome gives the exit code.
func (r report) outcome() error {
	switch r.State {
	case stateFailed:
		return app.Told(errors.New("a test failed"))
	case stateUnsure:
		return app.Told(app.Partial(errors.New("some tests could not run")))
	}
	return nil
}
