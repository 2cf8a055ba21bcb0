package bench

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/bench/users"
)

// Users is a run with realistic users.
type Users struct {
	users.Options
	For     time.Duration // of the steady phase
	Steps   []Step
	Wait    time.Duration // for the users to arrive, or to return after a step
	Cgroups []string      // folders whose processes are measured
	Report  string

	Nodes   []string // their names
	Version string
}

// Step is a disturbance. After its command, if it has one, the step "cut" breaks half of the connections, and
// the step "storm" all of them.
type Step struct{ Name, Command string }

// cuts returns the share of the connections that the step breaks.
func (s Step) cuts() float64 { return map[string]float64{"cut": 0.5, "storm": 1}[s.Name] }

// aftermath is how long a step goes on after the last user has returned, and how long a missing message is awaited.
const aftermath = 10 * time.Second

// usersRun is a run of Users under way.
type usersRun struct {
	*run
	Users
	crowd           *users.Crowd
	servers         processMeter
	latest, printed reading
	worstP99        float64 // of the lines of progress in this phase, in seconds
}

// reading is the state of both sides at one moment.
type reading struct {
	at time.Time
	users.Totals
	cpu    float64 // seconds
	memory int64
}

// RunUsers lets the users arrive, holds them, and then takes the steps. Each phase has figures with its name as their prefix.
func RunUsers(ctx context.Context, out *Out, u Users) (*Report, error) {
	r := &usersRun{run: newRun(out, nil, "users"), Users: u, servers: processMeter{cgroups: u.Cgroups}}
	if err := r.servers.check(); err != nil {
		return nil, err
	}
	var err error
	if r.crowd, err = users.New(u.Options); err != nil {
		return nil, fmt.Errorf("cannot open this many connections: %w", err)
	}
	plan := r.crowd.Plan()
	r.report.Plan, r.report.Node, r.report.Version = &plan, health.Names(u.Nodes), u.Version
	r.report.Title = fmt.Sprintf("%s on %s", units.Plural(int64(plan.Conns), "user"), units.Plural(int64(u.Gateway.Nodes()), "node"))
	makeRoomForPublisher(plan.Workers)
	out.linef("plan: %v", plan)
	r.latest = r.read()
	r.printed = r.latest
	stop := r.crowd.Start(context.WithoutCancel(ctx))
	if r.phases(ctx) {
		r.checkDeliveries(ctx)
	}
	if ctx.Err() != nil {
		r.report.Ended = "interrupted, so the deliveries were not checked"
	}
	r.report.Seconds = r.latest.at.Sub(r.begin).Seconds()
	if err := stop(); err != nil {
		r.report.invalid("the simulated clients failed: %v", err)
	}
	if failures := r.latest.Failures; len(failures) > 0 {
		r.report.note("failed attempts: %s", reasons(failures))
	}
	if failures := r.latest.PublishFailures; len(failures) > 0 {
		r.report.note("failed publish requests: %s", reasons(failures))
	}
	out.verdict(r.report)
	return r.report, r.write(u.Report)
}

// phases reports whether all phases have been completed.
func (r *usersRun) phases(ctx context.Context) bool {
	empty := r.latest
	ramp := time.Duration(0)
	if r.Ramp > 0 {
		ramp = time.Duration(float64(r.Swarm.Conns) / r.Ramp * float64(time.Second))
	}
	r.phase = "arrive"
	complete := r.awaitUsers(ctx, ramp+r.Wait)
	r.describe(empty, 0)
	if !complete {
		return false
	}

	begin := r.latest
	r.phase = "steady"
	r.pass(ctx, r.For)
	steadyCores := r.describe(begin, 0)
	if grown := r.meanMemory() - empty.memory; len(r.Cgroups) > 0 {
		r.report.figure("memory_per_user", float64(grown)/float64(r.Swarm.Conns), "B", Lower)
		r.out.linef("memory   %s B per user, excluding the idle servers' %s", units.Count(grown/int64(r.Swarm.Conns)), units.Bytes(empty.memory))
	}
	if n := r.latest.Repeated + r.latest.Reordered; n > 0 {
		r.report.wrong("%s arrived twice or out of order without a disturbance", units.Plural(n, "message"))
	}

	for _, step := range r.Steps {
		if ctx.Err() != nil {
			break
		}
		begin = r.latest
		r.phase = step.Name
		r.worstP99 = 0
		r.crowd.Sleep()
		complete = step.Command == "" || r.runCommand(ctx, step, steadyCores)
		if complete && step.cuts() > 0 {
			r.pass(ctx, r.crowd.Cut(step.cuts()))
		}
		complete = complete && r.awaitUsers(ctx, r.Wait)
		r.report.figure(r.phase+"_recovery", r.latest.at.Sub(begin.at).Seconds(), "s", Lower)
		r.pass(ctx, aftermath)
		r.describe(begin, steadyCores)
		r.describeReturns(begin)
		if !complete {
			return false
		}
	}
	return ctx.Err() == nil
}

// meanMemory covers the last minute of the present phase, and with it several garbage collections.
func (r *usersRun) meanMemory() int64 {
	var sum, count int64
	for _, s := range slices.Backward(r.report.Samples) {
		if count == 60 || s.Phase != r.phase && count > 0 {
			break
		}
		sum, count = sum+s.NodePSS, count+1
	}
	return sum / max(1, count)
}

func (r *usersRun) runCommand(ctx context.Context, step Step, steadyCores float64) bool {
	var output []byte
	done := make(chan error, 1)
	go func() { // ends with the command, or with ctx
		command := exec.CommandContext(ctx, "sh", "-c", step.Command)
		command.Env = append(command.Environ(), fmt.Sprint("STEADY_CORES=", steadyCores))
		command.WaitDelay = time.Second
		var err error
		if output, err = command.CombinedOutput(); errors.Is(err, exec.ErrWaitDelay) { // it has started a server, and succeeded
			err = nil
		}
		done <- err
	}()
	for len(done) == 0 && r.tick(ctx) {
	}
	err := <-done
	if err != nil && ctx.Err() == nil {
		r.report.invalid("the command of the step %s failed: %v: %s", step.Name, err, output[max(0, len(output)-400):])
	}
	return err == nil
}

// awaitUsers reports whether all users were connected in time. Those who have just returned from an absence may be logging in.
func (r *usersRun) awaitUsers(ctx context.Context, limit time.Duration) bool {
	for end := r.latest.at.Add(limit); r.tick(ctx); {
		refusedAll := r.latest.Logins == 0 && r.latest.Rejections >= min(100, int64(r.Swarm.Conns))
		switch {
		case r.latest.Missing <= int64(r.Swarm.Conns/10_000):
			return true
		case refusedAll:
			r.report.invalid("the nodes refuse the users: %s; check pushctl status for limits, or --key and --kid", reasons(r.latest.Failures))
			return false
		case r.latest.at.After(end):
			r.report.invalid("%s could not log in within %s in the phase %s", units.Plural(r.latest.Missing, "user"), span(limit.Seconds()), r.phase)
			return false
		}
	}
	return false
}

func (r *usersRun) pass(ctx context.Context, d time.Duration) {
	for end := r.latest.at.Add(d); r.latest.at.Before(end) && r.tick(ctx); {
	}
}

func (r *usersRun) checkDeliveries(ctx context.Context) {
	r.phase = "check"
	r.crowd.Quiet()
	var audit users.Audit
	for begin, progress := r.latest.at, r.latest; r.tick(ctx); {
		if audit = r.crowd.Audit(); audit.Lost+audit.StoredLost+audit.Unconfirmed == 0 {
			break
		}
		if r.latest.Received != progress.Received || r.latest.Missing > 0 {
			progress = r.latest
		}
		if r.latest.at.Sub(progress.at) > aftermath || r.latest.at.Sub(begin) > r.Wait {
			break
		}
	}
	if ctx.Err() != nil {
		return
	}
	r.report.figure("deliveries", float64(audit.Owed), "1", Higher)
	r.report.figure("lost_with_gap", float64(audit.Reported), "1", Lower)
	r.report.figure("lost_without_gap", float64(audit.Lost), "1", Lower)
	r.report.figure("lost_stored", float64(audit.StoredLost), "1", Lower)
	r.report.figure("duplicates", float64(r.latest.Repeated), "1", Lower)
	r.report.figure("out_of_order", float64(r.latest.Reordered), "1", Lower)
	r.out.linef("checked  %s deliveries: %s missed with a gap, %s repeated, %s out of order",
		units.Count(audit.Owed), units.Count(audit.Reported), units.Count(r.latest.Repeated), units.Count(r.latest.Reordered))
	if audit.Lost > 0 {
		r.report.wrong("%s lost without a gap frame", units.Plural(audit.Lost, "message"))
	}
	if audit.StoredLost > 0 {
		r.report.wrong("%s lost", units.Plural(audit.StoredLost, "stored message"))
	}
	if n := r.latest.Foreign; n > 0 {
		r.report.wrong("%s reached the wrong user, or came from another publisher", units.Plural(n, "message"))
	}
	if audit.Unconfirmed > 0 {
		r.report.note("no node confirmed %s, which were not checked", units.Plural(audit.Unconfirmed, "message"))
	}
	if audit.Owed == 0 && r.Traffic > 0 {
		r.report.invalid("no message was confirmed, so nothing was checked")
	}
}

func (r *usersRun) read() reading {
	now := reading{at: r.out.Now(), Totals: r.crowd.Totals()}
	now.cpu, now.memory = r.servers.read()
	return now
}

// tick waits for a second, and takes a sample. It returns false when ctx has ended.
func (r *usersRun) tick(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(time.Second):
	}
	before, now := r.latest, r.read()
	r.latest = now
	seconds := now.at.Sub(before.at).Seconds()
	rate := func(n int64) float64 { return float64(n) / seconds }
	now.Latency.Since(&before.Latency)
	q := quantiles(&now.Latency)
	s := Sample{Second: now.at.Sub(r.begin).Seconds(), Phase: r.phase, Open: now.Connected, Closed: now.Logins - now.Connected,
		Sent: rate(now.Published - before.Published), Received: rate(now.Received - before.Received), P50: q.P50, P99: q.P99, P999: q.P999, Max: q.Max,
		NodePSS: now.memory, NodeCPU: (now.cpu - before.cpu) / seconds,
		Logins: rate(now.Logins - before.Logins), Refusals: rate(now.Refusals - before.Refusals), Timeouts: rate(now.Timeouts - before.Timeouts)}
	if r.report.Samples = append(r.report.Samples, s); len(r.report.Samples)%5 == 0 {
		r.printProgress()
	}
	return true
}

// printProgress covers the time since its last call.
func (r *usersRun) printProgress() {
	before, now := r.printed, r.latest
	r.printed = now
	seconds := now.at.Sub(before.at).Seconds()
	now.Latency.Since(&before.Latency)
	r.worstP99 = max(r.worstP99, quantiles(&now.Latency).P99)
	r.out.linef("%s  %s  %s users  %s logins/s  %s messages/s  p99 %s", runSeconds(now.at.Sub(r.begin)), r.phase, units.Count(now.Connected),
		whole(float64(now.Logins-before.Logins)/seconds), whole(float64(now.Received-before.Received)/seconds), span(quantiles(&now.Latency).P99))
}

// describeReturns adds the worst p99 in any 5 s of a step, and how the clients of each transport have fared.
func (r *usersRun) describeReturns(begin reading) {
	end := r.latest
	r.report.figure(r.phase+"_worst_p99", r.worstP99, "s", Lower)
	r.report.figure(r.phase+"_ended", float64(end.Ended-begin.Ended), "1", Lower)
	text := fmt.Sprintf("%-8s worst p99 %s, %s ended for good", r.phase, span(r.worstP99), units.Plural(end.Ended-begin.Ended, "client"))
	for proto := push.ProtoWS; proto < push.ProtoCount; proto++ {
		waits := &end.Waits[proto]
		waits.Since(&begin.Waits[proto])
		if waits.Count() > 0 {
			mean := waits.Mean() / float64(time.Second)
			r.report.figure(r.phase+"_wait_"+proto.String(), mean, "s", Lower)
			text += fmt.Sprintf(", %s back after %s on average", proto, span(mean))
		}
	}
	r.out.linef("%s", text)
}

// describe adds the figures of the phase that has ended, and returns its use of CPU in cores. The CPU time of a login
// excludes the given use.
func (r *usersRun) describe(begin reading, otherCores float64) (cores float64) {
	end := r.latest
	seconds := end.at.Sub(begin.at).Seconds()
	if seconds == 0 {
		return 0
	}
	figure := func(name string, v float64, unit, better string) { r.report.figure(r.phase+"_"+name, v, unit, better) }
	attempts, logins, timeouts, gaps := end.Attempts-begin.Attempts, end.Logins-begin.Logins, end.Timeouts-begin.Timeouts, end.Gaps-begin.Gaps
	figure("logins", float64(logins), "1", Higher)
	figure("attempts", float64(attempts), "1", Lower)
	figure("timeouts", float64(timeouts), "1", Lower)
	figure("refusals", float64(end.Refusals-begin.Refusals), "1", Lower)
	figure("gaps", float64(gaps), "1", Lower)
	text := fmt.Sprintf("%-8s %s: %s, %s of %s attempts timed out, %s", r.phase, span(seconds), units.Plural(logins, "login"),
		units.Count(timeouts), units.Count(attempts), units.Plural(gaps, "gap"))
	if end.Latency.Since(&begin.Latency); end.Latency.Count() > 0 {
		q := quantiles(&end.Latency)
		r.report.latency(r.phase+"_latency", q)
		text += ", p99 " + span(q.P99)
	}
	if len(r.Cgroups) > 0 {
		cores = (end.cpu - begin.cpu) / seconds
		figure("cores", cores, "1", Lower)
		figure("memory", float64(end.memory), "B", Lower)
		text += fmt.Sprintf(", %.2f cores, %s", cores, units.Bytes(end.memory))
		if r.phase != "steady" && logins > int64(r.Swarm.Conns/10) && cores > otherCores {
			perLogin := (cores - otherCores) * seconds / float64(logins)
			figure("cpu_per_login", perLogin, "s", Lower)
			text += ", " + span(perLogin) + " of CPU per login"
		}
	}
	r.out.linef("%s", text)
	return cores
}
