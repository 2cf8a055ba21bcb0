package admin

import (
	"bytes"
	"context"
	"net/http"
	"runtime"

	"github.com/pushfleet/pushfleet/internal/prom"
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
	p := prom.New(&a.floor)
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
	return p.Bytes(), nil
}
