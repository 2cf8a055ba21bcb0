//go:build linux

package outside

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/outside/sockets"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

const (
	exportListen = "127.0.0.1:7420"
	exportEvery  = time.Second
)

// Export serves the metrics of any server.
func Export(e *app.Env) *cli.Command {
	return app.StopAfter(&cli.Command{
		Name: "export", Category: "inspect", Usage: "serve Prometheus metrics for any push server",
		UsageText: "pushctl export --pid P|--unit NAME [--port N,…] [--listen ADDR]",
		Description: `This command samples the server's TCP sockets once a second. It serves the queue sizes, rates, wait times and diagnosed causes of delay at /metrics, without authentication. With --pid, the command fails when the monitored process exits. With --unit, it keeps running, and the metric "pushctl_server_up" is 0 while the unit is down.

  pushctl export --pid 4711
  pushctl export --unit nginx --port 443 --listen :7420`,
		Flags: app.Flags(Flags(), MaxCPUFlag(),
			&cli.StringFlag{Name: "listen", Value: exportListen, EnvVars: []string{"PUSHCTL_EXPORT_LISTEN"},
				Usage: "serve /metrics at `ADDR` (PUSHCTL_EXPORT_LISTEN; default: " + exportListen + ")"}),
		Action: e.Here(0, 0, func(o *app.Options, c *cli.Context) error {
			sel, err := selector(c)
			if err != nil {
				return err
			}
			maxCPU, err := app.ParseMaxCPU(c.String("max-cpu"))
			if err != nil {
				return err
			}
			x := &exporter{selector: sel, every: exportEvery, maxCPU: maxCPU, log: o.Err}
			return x.run(c.Context, c.String("listen"))
		}),
	})
}

// exporter samples at its own rate, so scrapes cost nothing and do not affect the rates.
type exporter struct {
	selector sockets.Selector
	every    time.Duration
	maxCPU   float64
	log      io.Writer

	observer *observer // nil while the server is down
	problem  string    // the latest logged error
	page     atomic.Pointer[[]byte]
}

func (x *exporter) run(ctx context.Context, addr string) error {
	defer func() {
		if x.observer != nil {
			x.observer.server.Close()
		}
	}()
	if err := x.update(); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return app.Advise(fmt.Errorf("serve metrics: %w", err), "  choose another address   pushctl export … --listen HOST:PORT")
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", prom.ContentType)
		_, _ = w.Write(*x.page.Load()) // a scraper that hangs up reports that itself
	})
	server := &http.Server{Handler: mux, ReadTimeout: 10 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: 5 * time.Minute}
	defer server.Close()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	go func() { fail(server.Serve(listener)) }() // ended by server.Close
	fmt.Fprintf(x.log, "serving http://%s/metrics\n", listener.Addr())

	for {
		if x.observer == nil {
			err = sleep(ctx, 5*x.every) // looking for a unit reads all of /proc
		} else {
			err = x.observer.pause(ctx, x.every, x.maxCPU)
		}
		if err != nil {
			return context.Cause(ctx)
		}
		if err := x.update(); err != nil {
			return err
		}
	}
}

// update takes a sample and replaces the page. A unit that is down or not yet
// listening is not an error.
func (x *exporter) update() (err error) {
	if x.observer == nil {
		if x.observer, err = observe(x.selector, live); err == nil {
			fmt.Fprintf(x.log, "observing %s, process %d, on %v\n", table.Safe(x.observer.state.Name), x.observer.state.PID, x.observer.state.Addresses)
			x.problem = ""
		}
	} else if err = x.observer.take(); err != nil {
		x.observer.server.Close()
		x.observer = nil
	}
	if err != nil {
		if x.selector.Unit == "" || !errors.Is(err, sockets.ErrNotRunning) && !errors.Is(err, sockets.ErrNoListener) {
			return err
		}
		if err.Error() != x.problem {
			x.problem = err.Error()
			fmt.Fprintf(x.log, "%s; waiting for the server\n", table.Safe(x.problem))
		}
	}
	page := metrics(x.observer)
	x.page.Store(&page)
	return nil
}
