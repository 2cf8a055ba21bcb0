package experiment

import (
	"fmt"
	"math"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/experiment/report"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
)

// rollout returns the command that sets a trial's knobs in production.
func rollout(t *report.Trial, production *pushdapi.Stats, addr string) string {
	command := "pushctl knob set"
	for _, k := range t.Set {
		command += " " + k.Name + " " + pushdapi.Quote(k.Value)
	}
	if production.Follow.Mode == "off" { // plans and guards need keepers
		return command + " --local --node " + pushdapi.Quote(addr)
	}
	return command + " --plan 1,10%,all --guard " + pushdapi.Quote(guardFor(&t.Verdict, production.ByName()))
}

// guardFor limits the unserved users and the lost messages to a little more than production has now. Messages that
// a node drops before it knows their users count only as lost. A cost that rose may reach twice its predicted value.
func guardFor(v *verdict.Verdict, now map[string]float64) string {
	usual := func(name string) float64 { return max(now[name+".10s"], now[name+".100s"]) }
	above := func(percent float64) float64 { return math.Ceil(1.2*percent + 0.5) }
	guard := fmt.Sprintf("unserved < %.0f%% && lost.10s < %.0f%%", above(now["unserved"]), above(usual("lost")))
	if _, measured := now["unserved"]; !measured { // release 0.5.0 or earlier
		guard = fmt.Sprintf("drops.10s < %.0f/s && closed.10s < %.0f/s", headroom(usual("drops"), 5), headroom(usual("closed"), 5))
	}
	for _, e := range v.Effects {
		switch {
		case e.Result != verdict.Worse:
		case e.Metric.Name == verdict.CPUPerMessage:
			guard += fmt.Sprintf(" && cpu.10s < %.0f%%", headroom(now["cpu.10s"]*(1+e.Change), 10))
		case e.Metric.Name == verdict.MemoryPerConn:
			guard += fmt.Sprintf(" && memory.bytes < %.0fMB", headroom(now["memory.bytes"]*(1+e.Change)/1e6, 100))
		}
	}
	return guard
}

// headroom doubles a value, and rounds it up to one significant digit. The result is at least least.
func headroom(value, least float64) float64 {
	limit := max(2*value, least)
	step := math.Pow(10, math.Floor(math.Log10(limit)))
	return step * math.Ceil(limit/step)
}
