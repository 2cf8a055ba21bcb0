package engine

import (
	"context"
	"errors"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// During an isolation, the server diverts its own clients' JetStream requests to a subject without subscribers.
const (
	apiRequests      = "$JS.API.>"
	divertedRequests = "push.isolated.>"
)

// stepDownMax limits the wait for other replicas to take over before the streams are closed.
const stepDownMax = 3 * time.Second

// isolation keeps JetStream requests away from the server while it reopens its streams. Until it has
// finished, nats-server 2.15 answers like a standalone server, and reports existing streams as missing.
// At a normal start, it does not listen yet.
type isolation struct {
	on      atomic.Bool
	reports sync.RWMutex // held for writing during the isolation; see report
}

// Check refuses routes from other replicas during the isolation. TLS has already authenticated them.
func (i *isolation) Check(server.ClientAuthentication) bool { return !i.on.Load() }

// report returns the state of JetStream. It waits while the streams are being reopened.
func (e *Engine) report(o *server.JSzOptions) (*server.JSInfo, error) {
	e.isolation.reports.RLock()
	defer e.isolation.reports.RUnlock()
	return e.server.Jsz(o)
}

// reopen closes all streams, calls whileClosed, and opens them again. Connections of clients stay open.
func (e *Engine) reopen(whileClosed func()) error {
	e.reopens.Lock()
	defer e.reopens.Unlock()
	if e.CanStepDown() { // otherwise the isolation can interrupt the transfer, and an election takes seconds
		ctx, cancel := context.WithTimeout(context.Background(), stepDownMax)
		defer cancel()
		if err := e.StepDown(ctx); err != nil {
			e.cfg.Log.Warn("reopening this node's replica although it may still lead a stream", "err", err)
		}
	}
	e.reloads.Lock()
	e.reopening = true
	e.reloads.Unlock()
	err := e.server.ShutdownJetStream()
	if err == nil {
		whileClosed()
		e.index(e.streamsRoot(), false)
	}
	e.reloads.Lock()
	defer e.reloads.Unlock()
	e.reopening = false
	err = errors.Join(err, e.openIsolated())
	if e.cfg.Store.Copies != "" {
		err = errors.Join(err, e.server.ReloadOptions(e.running.Clone())) // reconnects the routes
	}
	return err
}

// openIsolated opens the streams with a reload, which first closes all routes: those that this server
// has dialled leave the configuration, and the others fail Check. The caller holds reloads.
func (e *Engine) openIsolated() error {
	i, system := &e.isolation, e.server.SystemAccount()
	i.reports.Lock()
	defer i.reports.Unlock()
	i.on.Store(true)
	defer i.on.Store(false)
	if err := system.AddMapping(apiRequests, divertedRequests); err != nil {
		return err
	}
	defer system.RemoveMapping(apiRequests)
	o := e.running.Clone()
	if own := e.cfg.Store.Copies; own != "" {
		o.Routes = []*url.URL{routeTo(own)} // a clustered JetStream does not start without any route
	}
	return e.server.ReloadOptions(o)
}
