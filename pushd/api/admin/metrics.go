package admin

import (
	"bytes"
	"context"
	"math"
	"net/http"
	"runtime"
	"time"

	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// metrics serves /metrics, all of it from one sample.
func (a *API) metrics(w http.ResponseWriter, r *http.Request) error {
	p, err := a.scrape(r.Context())
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", prom.ContentType)
	w.Write(p)
	return nil
}

func (a *API) scrape(ctx context.Context) ([]byte, error) {
	// One more than others may use: what is too much to ask is best seen here.
	if err := a.work.enter(1); err != nil {
		return nil, err
	}
	defer a.work.leave()
	ctx, cancel := context.WithTimeout(ctx, a.c.Limits.Timeout.Get())
	defer cancel()
	s, err := a.c.Source.Sample(ctx)
	if err != nil {
		return nil, err
	}
	if a.c.Counters.Waiting() && len(s.SilentLoop) == 0 && s.ClosingSeconds == 0 { // otherwise counts are missing
		var own prom.Floor
		own.AtLeast("keeper_commits_total", math.Inf(1)) // the keeper starts later, and reads this count from its log
		a.page(&own, s)
		a.c.Counters.Continue(own.Values())
	}
	return a.page(a.c.Counters, s), nil
}

// UpdateCounters brings Config.Counters up to date. Both processes of an upgrade call it next to the switch,
// because the events between their two calls may be missing in /metrics.
func (a *API) UpdateCounters(stop <-chan struct{}) {
	for {
		_, _ = a.scrape(context.Background()) // after an error, the counters are those of the last scrape
		if !a.c.Counters.Waiting() {
			return
		}
		select {
		case <-stop:
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (a *API) page(floor *prom.Floor, s *figures.Sample) []byte {
	p := prom.New(floor)
	p.Info("pushd_build_info", "Always 1; the labels identify the build.", "version", a.c.Version.Version, "go", a.c.Version.Go)
	if s.Partitions != nil {
		p.Info("pushd_node_info", "Always 1; the label is the node's name. Absent without peers.", "node_name", a.c.Version.Node)
	}
	p.Info("go_info", "Always 1; the label is the Go version of the build.", "version", runtime.Version())
	a.c.Figures.Write(p, s)
	a.trafficMetrics(p)
	p.Family("pushd_admin_requests_total", "counter", "Admin requests served, by result.")
	var b bytes.Buffer
	a.requests.WritePrometheus(&b)
	p.Held(b.Bytes())
	if a.c.Keeper != nil {
		a.c.Keeper(p)
	}
	return p.Bytes()
}
