package figures

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/admission"
)

// loginMeter decays the backlog of logins over successive samples.
type loginMeter struct {
	level, age pushdapi.Windows
	at         time.Duration
}

func (m *loginMeter) update(now time.Duration, b admission.Backlog) *pushdapi.Logins {
	l := &pushdapi.Logins{Queued: b.Waiting, Deferred: b.Deferred, OldestSeconds: b.Oldest.Seconds(), Rate: b.Rate, Partial: b.Partial}
	if b.Rate > 0 {
		l.ExpectedSeconds = float64(l.Waiting()) / b.Rate
	}
	elapsed := (now - m.at).Seconds()
	approach := func(w *pushdapi.Windows, value float64) pushdapi.Windows {
		for seconds, mean := range map[float64]*float64{1: &w.S1, 10: &w.S10, 100: &w.S100} {
			if *mean = value + (*mean-value)*math.Exp(-elapsed/seconds); *mean < 1e-4 {
				*mean = 0
			}
		}
		return *w
	}
	l.Level, l.Age = approach(&m.level, float64(l.Waiting())), approach(&m.age, l.OldestSeconds)
	m.at = now
	return l
}

func logins() []Figure {
	of := func(s *Sample) *pushdapi.Logins { return cmp.Or(s.Logins, &pushdapi.Logins{}) }
	recorded := []Figure{
		peak(level("logins.waiting", "pushd_logins_waiting", "", "Clients that wait for their turn to log in, including those that were told to return later.", func(s *Sample) int64 { return s.Logins.Waiting() })),
		scaled(1e-3, peak(level("logins.oldest", "pushd_logins_oldest_seconds", "s", "Time for which the first queued login has waited.", func(s *Sample) float64 { return of(s).OldestSeconds }))),
	}
	ages := windows("logins.oldest", "pushd_logins_oldest_mean_seconds", "Wait of the first queued login, decayed over the window.", func(s *Sample) pushdapi.Windows { return of(s).Age })
	for i := range ages {
		ages[i].Unit = "s"
	}
	return slices.Concat(recorded, live(ages...),
		rates("logins.waiting", "pushd_logins_waiting_mean", "Clients that wait to log in, decayed over the window.", func(s *Sample) pushdapi.Windows { return of(s).Level }),
		live(level("", "pushd_logins_expected_seconds", "s", "Time in which the node expects to serve all waiting logins.", func(s *Sample) float64 { return of(s).ExpectedSeconds }),
			level("", "pushd_groups_max", "", "The limit of groups with a member, groups.max.", func(s *Sample) int64 { return s.GroupsMax })))
}
