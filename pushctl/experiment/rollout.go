package experiment

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/quantity"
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

// guardFor allows twice what the experiment predicts for production. It always limits drops and closes, and also
// every other metric that got worse.
func guardFor(v *verdict.Verdict, now map[string]float64) string {
	rate := func(name string) float64 { return max(now[name+".10s"], now[name+".100s"]) }
	seconds := func(s float64) string {
		return quantity.FormatDuration(time.Duration(headroom(s*1e3, 1)) * time.Millisecond)
	}
	drops := rate("drops")
	var further []string
	for _, e := range v.Effects {
		if e.Result != verdict.Worse {
			continue
		}
		factor := 1 + e.Change
		switch e.Metric.Name {
		case verdict.Drops:
			drops += e.Change * (rate("delivered") + rate("drops"))
		case verdict.QueueWait:
			further = append(further, fmt.Sprintf("queued.10s < %.0f", headroom(rate("queued")+e.Change*rate("delivered"), 100)))
		case verdict.CPUPerMessage:
			further = append(further, fmt.Sprintf("cpu.10s < %.0f%%", headroom(now["cpu.10s"]*factor, 10)))
		case verdict.MemoryPerConn:
			further = append(further, fmt.Sprintf("memory.bytes < %.0fMB", headroom(now["memory.bytes"]*factor/1e6, 100)))
		case verdict.DeliverP50:
			further = append(further, "wait.p50 < "+seconds(max(now["wait.p50"], e.Treatment)))
		case verdict.DeliverP99:
			further = append(further, "wait.p99 < "+seconds(max(now["wait.p99"], e.Treatment)))
		}
	}
	always := fmt.Sprintf("drops.10s < %.0f/s && closed.10s < %.0f/s", headroom(drops, 5), headroom(rate("closed"), 5))
	return strings.Join(append([]string{always}, further...), " && ")
}

// headroom doubles a value, and rounds it up to one significant digit. The result is at least least.
func headroom(value, least float64) float64 {
	limit := max(2*value, least)
	step := math.Pow(10, math.Floor(math.Log10(limit)))
	return step * math.Ceil(limit/step)
}
