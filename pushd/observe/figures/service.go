package figures

import (
	"cmp"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/impact"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

// serviceSum adds up the measure of service of all loops for one sample.
type serviceSum struct {
	totals   map[uint8]*pushdapi.ServiceTotals // by application ID
	unserved service.Users
}

func (sum *serviceSum) addLoop(totals map[uint8]pushdapi.ServiceTotals, unserved service.Users) {
	for app, t := range totals {
		sum.of(app).Add(&t)
	}
	if sum.unserved == nil {
		sum.unserved = service.Users{}
	}
	for cause, users := range unserved {
		sum.unserved[cause] = pushdapi.AddToSketch(sum.unserved[cause], users...)
	}
}

func (sum *serviceSum) of(app uint8) *pushdapi.ServiceTotals {
	if sum.totals == nil {
		sum.totals = map[uint8]*pushdapi.ServiceTotals{}
	}
	if sum.totals[app] == nil {
		sum.totals[app] = &pushdapi.ServiceTotals{}
	}
	return sum.totals[app]
}

// serviceMeter turns the sums of successive samples into the service of each application and of the node.
type serviceMeter struct {
	rates     map[uint8]*serviceRates
	inherited *[push.DropReasonCount]uint64 // the broker's drops at the first sample, which an upgrade has carried over
}

type serviceRates struct{ owed, delivered, timely, lost, ageMicros, receipted, afterWriteMicros counterRate }

func (r *serviceRates) update(now uint32, t *pushdapi.ServiceTotals) *pushdapi.Service {
	s := &pushdapi.Service{Totals: *t, Owed: r.owed.update(now, t.Owed), Delivered: r.delivered.update(now, t.Delivered),
		Timely: r.timely.update(now, t.Timely), Lost: r.lost.update(now, t.Lost())}
	s.Receipted = r.receipted.update(now, t.Receipted)
	s.Age = meanSeconds(r.ageMicros.update(now, uint64(t.AgeSeconds*1e6)), s.Delivered)
	s.Handled = untilHandled(s.Age, meanSeconds(r.afterWriteMicros.update(now, uint64(t.AfterWriteSeconds*1e6)), s.Receipted))
	return s
}

// untilHandled adds the time after the write to the age at the write. The node knows that age at once and for every message,
// whereas receipts are late and rare, and a client that keeps losing its connection sends none. A window without a
// receipt therefore takes the time after the write from the next longer one.
func untilHandled(age, afterWrite pushdapi.Windows) pushdapi.Windows {
	if afterWrite == (pushdapi.Windows{}) {
		return afterWrite
	}
	sum := func(age, own, longer float64) float64 {
		if age == 0 {
			return own
		}
		return age + cmp.Or(own, longer)
	}
	return pushdapi.Windows{S1: sum(age.S1, afterWrite.S1, cmp.Or(afterWrite.S10, afterWrite.S100)),
		S10: sum(age.S10, afterWrite.S10, afterWrite.S100), S100: sum(age.S100, afterWrite.S100, 0)}
}

// meanSeconds divides the rate of a sum of microseconds by the rate of its messages.
func meanSeconds(micros, messages pushdapi.Windows) pushdapi.Windows {
	mean := func(seconds int) float64 {
		const remainder = 0.05 // what is left of one message after three windows
		if messages.Of(seconds)*float64(seconds) < remainder {
			return 0
		}
		return micros.Of(seconds) / 1e6 / messages.Of(seconds)
	}
	return pushdapi.Windows{S1: mean(1), S10: mean(10), S100: mean(100)}
}

// addBrokerDrops counts the messages that were lost before they reached a loop. Their application is not known.
// A message for an unreachable node is not among them: its client mostly gets it from a standby, and otherwise gets a gap.
func (m *serviceMeter) addBrokerDrops(sum *serviceSum, dropped [push.DropReasonCount]uint64) {
	if m.inherited == nil {
		m.inherited = &dropped
	}
	for _, why := range []push.DropReason{push.DropMemory, push.DropInboxFull, push.DropLinkFull} {
		if n := dropped[why] - min(dropped[why], m.inherited[why]); n > 0 {
			sum.of(0).Add(&pushdapi.ServiceTotals{Owed: n, LostBy: map[string]uint64{why.String(): n}})
		}
	}
}

// fill sets the service, the connected users and the unserved users of a sample that has its Failures.
func (m *serviceMeter) fill(s *Sample, sum *serviceSum, node *conn.Shared, now uint32) {
	name := func(app uint8) string {
		if a := node.Apps.At(app); a != nil {
			return a.Name
		}
		return ""
	}
	online := node.Meters.Census.Count(now)
	byName := map[string]service.Count{}
	for app, count := range online {
		byName[name(app)] = count
		sum.of(app)
		for i := range count.Sampled {
			count.Sampled[i].App = name(app)
		}
		s.Sampled = append(s.Sampled, count.Sampled...)
	}
	s.omitDeparted(byName)
	if s.Isolated {
		for app, count := range byName {
			s.addUnserved(pushdapi.SeriesKey{Kind: pushdapi.RequestIsolated, App: app, Reason: pushdapi.ProblemIsolated}, count.Answering())
		}
	}
	for cause, users := range sum.unserved {
		s.addUnserved(pushdapi.SeriesKey{Kind: cause.Harm.Kind(), App: name(cause.App), Reason: cause.Reason}, users)
	}
	unserved := map[string]pushdapi.Numbers{}
	for _, failure := range s.Failures {
		if slices.Contains(pushdapi.UnservedKinds(), failure.Kind) {
			unserved[failure.App] = pushdapi.AddToSketch(unserved[failure.App], failure.Users...)
		}
	}
	if m.rates == nil {
		m.rates = map[uint8]*serviceRates{}
	}
	s.Service, s.AppService, s.Online = &pushdapi.Service{}, map[string]*pushdapi.Service{}, map[string]pushdapi.Online{}
	for app := range m.rates { // an application keeps its counters while it has no users
		sum.of(app)
	}
	var everyone pushdapi.Online
	for app, totals := range sum.totals {
		m.rates[app] = cmp.Or(m.rates[app], &serviceRates{})
		one := m.rates[app].update(now, totals)
		one.Users = online[app].Users
		one.Silent = online[app].Silent
		one.Reporting = online[app].Reporting
		one.Measured = online[app].Measured
		one.Unserved = min(one.Users-one.Silent, int64(math.Round(pushdapi.SketchCount(unserved[name(app)]))))
		s.Service.Add(one)
		users := online[app].Online
		users.Logins = node.Meters.Census.Logins(app)
		s.AppService[name(app)], s.Online[name(app)] = one, users
		everyone.Users += one.Users
		everyone.Silent += one.Silent
		everyone.Logins += users.Logins
		everyone.Sketch = pushdapi.AddToSketch(everyone.Sketch, online[app].Sketch...)
	}
	s.Online[""] = everyone
}

// omitDeparted stops counting the polling users who have left. Their failures are remembered beyond each poll.
func (s *Sample) omitDeparted(online map[string]service.Count) {
	for i, failure := range s.Failures {
		if slices.Contains(pushdapi.UnservedKinds(), failure.Kind) && !failure.OutlastsConnection() {
			s.Failures[i].Users = online[failure.App].Connected(failure.Users)
		}
	}
}

// addUnserved gives a series of failures the users who are still affected. After an upgrade, the series may be new.
func (s *Sample) addUnserved(k pushdapi.SeriesKey, users pushdapi.Numbers) {
	i := slices.IndexFunc(s.Failures, func(one pushdapi.Series) bool { return one.SeriesKey == k })
	if i < 0 {
		i = len(s.Failures)
		s.Failures = append(s.Failures, pushdapi.Series{SeriesKey: k})
	}
	s.Failures[i].Users = pushdapi.AddToSketch(s.Failures[i].Users, users...)
}

func serviceOf(s *Sample) *pushdapi.Service { return cmp.Or(s.Service, &pushdapi.Service{}) }

// measure lists the figures of the measure of service.
func measure() []Figure {
	all := []Figure{
		total("owed", "pushd_owed_total", "", "Messages that were due to clients, whether or not they arrived.", func(s *Sample) uint64 { return serviceOf(s).Totals.Owed }),
		total("timely", "pushd_timely_total", "", "Owed messages that were delivered within 1 s of their publish.", func(s *Sample) uint64 { return serviceOf(s).Totals.Timely }),
		total("lost", "pushd_lost_total", "", "Owed messages that were dropped, reported as a gap, or sent to a group that the client was refused.", func(s *Sample) uint64 { return serviceOf(s).Totals.Lost() }),
		level("users.unserved", "pushd_unserved_users", "", "Connected users who lose messages, get or handle them late, lack a subscription or report a failing handler now.", func(s *Sample) int64 { return serviceOf(s).Unserved }),
	}
	states := []Figure{
		level("", "pushd_served_users", "", "Connected users who are neither unserved nor silent.", func(s *Sample) int64 { return serviceOf(s).Served() }),
		level("", "pushd_silent_users", "", "Connected users whose clients do not answer, such as sleeping phones.", func(s *Sample) int64 { return serviceOf(s).Silent }),
	}
	return slices.Concat(all, live(states...), handled(), serviceGuards())
}

// handled lists the figures of the time from publish to handled.
func handled() []Figure {
	means := windows("handled", "pushd_handled_seconds", "Mean time from the publish until the application has finished a message, by the clients' receipts; 0 without a recent receipt.",
		func(s *Sample) pushdapi.Windows { return serviceOf(s).Handled })
	for i := range means {
		means[i].Unit = "s"
	}
	return live(append(means,
		total("", "pushd_receipted_total", "", "Messages in the clients' receipts.", func(s *Sample) uint64 { return serviceOf(s).Totals.Receipted }),
		total("", "pushd_receipted_seconds_total", "s", "Time from publish to handled of those messages together.", func(s *Sample) float64 { return serviceOf(s).Totals.HandledSeconds }),
		level("", "pushd_measured_users", "", "Connected users whose clients send receipts.", func(s *Sample) int64 { return serviceOf(s).Measured }))...)
}

// serviceGuards are the percentages for guards. One client among several says nothing about a change.
func serviceGuards() []Figure {
	percent := func(share func(*pushdapi.Service, int) float64) func(*Sample) pushdapi.Windows {
		return func(s *Sample) pushdapi.Windows {
			one := serviceOf(s)
			if one.Unserved == 1 && one.Users > 1 {
				return pushdapi.Windows{}
			}
			return pushdapi.Windows{S1: 100 * share(one, 1), S10: 100 * share(one, 10), S100: 100 * share(one, 100)}
		}
	}
	all := slices.Concat(
		windows("untimely", "", "", percent((*pushdapi.Service).Untimely)),
		windows("lost", "", "", percent((*pushdapi.Service).LostShare)),
		[]Figure{level("unserved", "", "", "", func(s *Sample) float64 { return 100 * impact.UnservedShare(&s.Stats) })})
	for i := range all {
		all[i].Metric = ""
	}
	return live(all...)
}

// applicationService writes the measure of each application.
func applicationService(p *prom.Page, all []pushdapi.App) {
	if len(all) == 0 {
		return
	}
	family := func(name, kind, help string, get func(*pushdapi.Service) uint64) {
		p.Family(name, kind, help)
		write := p.Sample
		if kind == "counter" {
			write = p.Count
		}
		for _, a := range all {
			write(prom.Series(name, "application", a.Name), float64(get(cmp.Or(a.Service, &pushdapi.Service{}))))
		}
	}
	family("pushd_app_owed_total", "counter", "The application's part of pushd_owed_total.", func(s *pushdapi.Service) uint64 { return s.Totals.Owed })
	family("pushd_app_timely_total", "counter", "The application's part of pushd_timely_total.", func(s *pushdapi.Service) uint64 { return s.Totals.Timely })
	family("pushd_app_lost_total", "counter", "The application's part of pushd_lost_total.", func(s *pushdapi.Service) uint64 { return s.Totals.Lost() })
	family("pushd_app_receipted_total", "counter", "The application's part of pushd_receipted_total.", func(s *pushdapi.Service) uint64 { return s.Totals.Receipted })
	p.Family("pushd_app_receipted_seconds_total", "counter", "The application's part of pushd_receipted_seconds_total.")
	for _, a := range all {
		p.Count(prom.Series("pushd_app_receipted_seconds_total", "application", a.Name), cmp.Or(a.Service, &pushdapi.Service{}).Totals.HandledSeconds)
	}
	family("pushd_app_users", "gauge", "The application's connected users.", func(s *pushdapi.Service) uint64 { return uint64(s.Users) })
	family("pushd_app_unserved_users", "gauge", "The application's part of pushd_unserved_users.", func(s *pushdapi.Service) uint64 { return uint64(s.Unserved) })
	family("pushd_app_silent_users", "gauge", "The application's part of pushd_silent_users.", func(s *pushdapi.Service) uint64 { return uint64(s.Silent) })
}
