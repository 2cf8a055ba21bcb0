package outcome

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

const (
	reportsDescribed = 20 // of each series
	reportKept       = 10 * time.Minute
)

// Reported counts a client's report. user is empty unless a credential or a back end vouches for the
// name. The stage and the reason must have passed wire.ParseReport.
func (m *Meter) Reported(app, user string, r pushdapi.Report) {
	if push.IsTestUser(user) {
		return
	}
	k, c := pushdapi.SeriesKey{Kind: pushdapi.ReportedKind(r.Stage), App: app, Reason: r.Reason}, Client{User: user, Program: r.Client}
	if r.Stage == pushdapi.StageOpen {
		r.Reason = m.opened(app, user, r.Sample)
		if r.Reason == "" {
			return
		}
		k.Kind, k.Reason = pushdapi.ReportedMisdirected, r.Reason
	}
	if user == "" {
		k, c = pushdapi.SeriesKey{Kind: pushdapi.RequestUnverified, Part: r.Stage, Reason: r.Reason}, Client{User: "#" + r.ID}
	}
	r.ID, r.Sample = "", ""
	m.Traffic.Reported(user)
	hash := hashesOf(c)
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.fail(k, c, hash)
	if r.Stage != pushdapi.StageOpen { // a sample has no client and no wait
		f.reports = append(f.reports[max(0, len(f.reports)+1-reportsDescribed):], r)
	}
	if user == "" {
		return
	}
	if m.reports == nil {
		m.reports = &lastReports{seed: maphash.MakeSeed()}
	}
	last, tag := m.reports.find(user)
	*last = lastReport{r, tag, m.now}
}

// LastReport returns the latest report of a user's clients, or nil.
func (m *Meter) LastReport(user string) *pushdapi.Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reports == nil {
		return nil
	}
	last, tag := m.reports.find(user)
	if last.tag != tag || m.now-last.at > reportKept {
		return nil
	}
	r := last.Report
	r.AgoSeconds = (m.now - last.at).Seconds()
	return &r
}

// lastReports remembers a report for each user, without the user's name. A new report may displace another user's.
type lastReports struct {
	seed  maphash.Seed
	slots [1 << 13]lastReport
}

type lastReport struct {
	pushdapi.Report
	tag uint64
	at  time.Duration
}

func (l *lastReports) find(user string) (slot *lastReport, tag uint64) {
	tag = maphash.String(l.seed, user)
	return &l.slots[tag%uint64(len(l.slots))], tag
}

// describeReports names the client with the most reports, and the longest wait.
func describeReports(all []pushdapi.Report) string {
	counts, top := map[string]int{}, all[0].Client
	var waited int64
	for _, r := range all {
		counts[r.Client]++
		if counts[r.Client] > counts[top] {
			top = r.Client
		}
		waited = max(waited, r.WaitedMS)
	}
	text := fmt.Sprintf("%d of the last %d reports come from %s", counts[top], len(all), cmp.Or(top, "clients without a name"))
	if waited >= 1000 {
		text += ", after waits of up to " + units.Seconds(float64(waited/1000))
	}
	return text
}
