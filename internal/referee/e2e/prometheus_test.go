//go:build e2e && long

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

// prometheus evaluates the shipped alerts on a world.
type prometheus struct {
	w   *world
	url string
}

// metricsOf serves the metrics of a Unix socket over TCP, and returns the address in quotes.
func (w *world) metricsOf(socket string) string {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) {
		response, err := client.Get("http://localhost/metrics")
		if err != nil {
			out.WriteHeader(http.StatusBadGateway)
			return
		}
		defer response.Body.Close()
		out.WriteHeader(response.StatusCode)
		_, _ = io.Copy(out, response.Body) // Prometheus notices a short page
	}))
	w.t.Cleanup(server.Close)
	return strconv.Quote(server.Listener.Addr().String())
}

func (w *world) startPrometheus() *prometheus {
	program, err := exec.LookPath("prometheus")
	if err != nil {
		w.t.Skip("prometheus is not installed (Debian: apt install prometheus)")
	}
	var nodes []string
	for _, n := range w.fleet {
		nodes = append(nodes, w.metricsOf(n.AdminSocket()))
	}
	rules, rulesErr := filepath.Abs(*alertRules)
	dir := w.t.TempDir()
	config := fmt.Appendf(nil, `{global: {scrape_interval: 5s, evaluation_interval: 5s}, rule_files: [%q], scrape_configs: [
  {job_name: pushd, static_configs: [{targets: [%s]}]}, {job_name: keeper, static_configs: [{targets: [%s]}]}]}`,
		rules, strings.Join(nodes, ", "), w.metricsOf(filepath.Join(w.fleet[0].Dir, "keeper.sock")))
	writeErr := os.WriteFile(filepath.Join(dir, "prometheus.yml"), config, 0o600)
	free, err := net.Listen("tcp", "127.0.9.1:0") // no node or client uses that address
	if err := errors.Join(err, rulesErr, writeErr); err != nil {
		w.t.Fatal(err)
	}
	free.Close()
	cmd := exec.Command(program, "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address="+free.Addr().String())
	cmd.Dir = dir
	w.t.Cleanup(testprogram.Spawn(w.t, cmd).Kill)
	return &prometheus{w, "http://" + free.Addr().String()}
}

// fired returns the names of the alerts of a severity that have fired since a time.
func (p *prometheus) fired(severity string, since time.Time) []string {
	if scraped := p.labels("instance", "max_over_time(up[1m]) == 1"); len(scraped) != len(p.w.fleet)+1 {
		p.w.t.Errorf("Prometheus scrapes only %v", scraped)
	}
	return p.labels("alertname", fmt.Sprintf(`max by (alertname) (last_over_time(ALERTS{alertstate="firing",severity=%q}[%dms]))`, severity, time.Since(since).Milliseconds()))
}

func (p *prometheus) labels(name, query string) (values []string) {
	response, err := http.PostForm(p.url+"/api/v1/query", url.Values{"query": {query}})
	if err != nil {
		p.w.t.Fatal(err)
	}
	defer response.Body.Close()
	var body struct {
		Error string
		Data  struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if err := json.NewDecoder(response.Body).Decode(&body); err != nil || body.Error != "" {
		p.w.t.Fatal(err, body.Error)
	}
	for _, series := range body.Data.Result {
		values = append(values, series.Metric[name])
	}
	return values
}
