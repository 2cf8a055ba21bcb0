package experiment

import (
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/experiment/report"
)

// rollout returns the command that sets a trial's knobs in production.
func rollout(t *report.Trial, production *pushdapi.Stats, addr string) string {
	command := "pushctl knob set"
	for _, k := range t.Set {
		command += " " + k.Name + " " + pushdapi.Quote(k.Value)
	}
	if production.Follow.Mode == "off" { // plans need keepers
		return command + " --local --node " + pushdapi.Quote(addr)
	}
	return command + " --plan 1,10%,all"
}
