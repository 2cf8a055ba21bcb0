package capacity

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/guard"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/chart"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/probe/workkind"
)

// stormMax is how long the clients may take to return.
const stormMax = 5 * time.Minute

const stormMessagesMin = 10

// Storm is the result of a reconnect storm. The report's only step covers its time.
type Storm struct {
	drive.Storm
	Rate float64 `json:"logins_per_second"`
	Knob string  `json:"limiting_knob,omitempty"`
	// Unsure says that nothing missed the goal, but the connected clients got too few messages to show that it is met.
	Unsure bool `json:"unsure"`

	refusedBefore float64    // percent of the connections, which therefore take no part
	course        chart.Line // the missing clients over time
}

// storm cuts off the clients of a step that has been measured, and replaces the step's figures.
func (t *test) storm(ctx context.Context, d *drive.Driver, s *Step, from *sample) error {
	d.StartStorm()
	result := &Storm{refusedBefore: 100 * ratio(from.counts.Failed, from.counts.Failed+uint64(from.counts.Sockets))}
	for began := time.Now(); ; pause(ctx, 50*time.Millisecond) {
		result.Storm = d.Storm()
		result.course.X = append(result.course.X, time.Since(began).Seconds())
		result.course.Y = append(result.course.Y, float64(result.Missing))
		if result.Missing == 0 || time.Since(began) > stormMax || ctx.Err() != nil {
			break
		}
		t.progress(s, "storm, "+units.Count(int64(result.Missing))+" clients to go")
	}
	to, err := t.sample(ctx, d)
	if err != nil {
		return err
	}
	s.fill(from, to)
	s.Missed, result.Unsure = result.missed(s, t.Goal)
	result.Rate = ratio(float64(result.Clients-result.Missing), result.Seconds)
	before, after := &from.stats.Work, &to.stats.Work
	for name, count := range map[string]float64{
		"accept.rate_max":        float64(after.Accepted) - float64(before.Accepted),
		"tls.handshake_rate_max": float64(after.Handshakes) - float64(before.Handshakes),
	} {
		if limit := t.knob(ctx, name); limit > 0 && count >= saturated*limit*max(result.Seconds, 1) {
			result.Knob = name
		}
	}
	t.report.Storm = result
	if t.Probe { // a profile would have lengthened the first storm
		t.progress(s, "profiling the start of a second storm")
		d.StartStorm()
		s.Probes = profileNode(ctx, t.Shadow)
	}
	return nil
}

// missed says how a storm misses the goal, or returns "".
func (storm *Storm) missed(s *Step, goal *guard.Expr) (how string, unsure bool) {
	switch outcome := goal.Eval(s.metrics()); {
	case s.Generator.Full:
		return "the load was not reached", false
	case storm.refusedBefore > refusedMax:
		return units.Percent(storm.refusedBefore) + " of the connections failed before the storm", false
	case storm.Missing > 0:
		return "not all clients came back", false
	case !outcome.Holds:
		return outcome.Figures, false
	}
	needsMessages := slices.ContainsFunc(goal.Names(), func(name string) bool { return strings.HasPrefix(name, "latency.") })
	return "", needsMessages && s.Timed < stormMessagesMin
}

// knob returns a number from the shadow's knobs, or 0.
func (t *test) knob(ctx context.Context, name string) float64 {
	k, err := t.Shadow.Knob(ctx, name)
	if err != nil {
		return 0
	}
	value, _ := strconv.ParseFloat(k.Value, 64)
	return value
}

// limit names what kept the clients from returning sooner.
func (storm *Storm) limit(s *Step) (Limit, string) {
	rate := multiple(storm.Rate) + " logins/s"
	limit, reason := limitOf(s, nil)
	switch {
	case storm.Knob != "":
		return LimitKnob, fmt.Sprintf("The limit is the knob %s, at %s.", storm.Knob, rate)
	case (storm.Missing > 0 || storm.refusedBefore > refusedMax) && ratio(s.Connections, s.ConnectionsMax) >= saturated:
		return LimitConnections, "The limit is the knob conns.max."
	case storm.Missing == 0 && storm.Seconds < 1 && !s.Generator.Full:
		return LimitNone, "The storm was too short to show a limit. For a larger one, raise --start."
	case limit.ofCPU():
	case limit == LimitUnsure && storm.Retries > 0 && s.CPU < saturated*s.CPULimit/2:
		return limit, fmt.Sprintf("The shadow had CPU time left at %s, because its clients waited after refusals or timeouts. Such storms vary much, so repeat the test.", rate)
	case s.CPU < saturated*s.CPULimit/2 || limit != LimitUnsure && s.Generator.CPU >= saturated || limit == LimitMemory || s.Generator.Full:
		return limit, reason
	case s.Quota: // a node keeps a part of its CPU time from logins
		limit = LimitQuota
	default:
		limit = LimitCPU
	}
	what := "the CPU"
	if s.Probes != nil && len(s.Probes.Work) > 0 && s.Probes.Work[0].Kind != workkind.Scheduling {
		what += " time for " + s.Probes.Work[0].Kind
	}
	return limit, fmt.Sprintf("The limit is %s, at %s.", what, rate)
}

func (r *Report) stormConclusion() []string {
	storm, s := r.Storm, &r.Steps[0]
	clients := units.Plural(storm.Clients, "client")
	result := fmt.Sprintf("All %s were back after %s.", clients, units.Seconds(storm.Seconds))
	if storm.Missing > 0 {
		result = fmt.Sprintf("%s of %s were not back after %.0f minutes.", units.Count(int64(storm.Missing)), clients, stormMax.Minutes())
	}
	if storm.Retries > 0 {
		result += " " + units.Plural(storm.Retries, "attempt") + " had to be repeated."
	}
	others := fmt.Sprintf("The others had a p99 of %s, in %s.", units.Seconds(s.P99), units.Plural(s.Timed, "message"))
	if s.Timed == 0 {
		others = "The others received no message in that time."
	}
	if storm.Unsure {
		others += " That is too little to judge the goal: raise --start."
	}
	return slices.Concat([]string{result, others}, r.Check.Warnings(), []string{r.Reason})
}
