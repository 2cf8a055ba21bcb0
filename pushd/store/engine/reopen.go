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
func (n *natsServer) report(o *server.JSzOptions) (*server.JSInfo, error) {
	n.isolation.reports.RLock()
	defer n.isolation.reports.RUnlock()
	return n.Jsz(o)
}

func streamsIn(report *server.JSInfo) (all []server.StreamDetail) {
	for _, account := range report.AccountDetails {
		all = append(all, account.Streams...)
	}
	return all
}

// reopen closes all streams, calls whileClosed, and opens them again. Connections of clients stay open.
func (r *Replica) reopen(whileClosed func()) error {
	r.reopens.Lock()
	defer r.reopens.Unlock()
	if r.CanStepDown() { // otherwise the isolation can interrupt the transfer, and an election takes seconds
		ctx, cancel := context.WithTimeout(context.Background(), stepDownMax)
		defer cancel()
		if err := r.StepDown(ctx); err != nil {
			r.log.Warn("reopening this node's replica although it may still lead a stream", "err", err)
		}
	}
	r.server.reloads.Lock()
	r.server.reopening = true
	r.server.reloads.Unlock()
	r.server.commits.Lock()
	err := r.server.ShutdownJetStream()
	r.server.commits.Unlock()
	if err == nil {
		whileClosed()
		r.index(r.streamsRoot(), false)
	}
	r.server.reloads.Lock()
	defer r.server.reloads.Unlock()
	r.server.reopening = false
	err = errors.Join(err, r.server.openIsolated())
	if r.replicated() {
		err = errors.Join(err, r.server.ReloadOptions(r.server.running.Clone())) // reconnects the routes
	}
	return err
}

// openIsolated opens the streams with a reload, which first closes all routes: those that this server
// has dialled leave the configuration, and the others fail Check. The caller holds reloads.
func (n *natsServer) openIsolated() error {
	i, system := &n.isolation, n.SystemAccount()
	i.reports.Lock()
	defer i.reports.Unlock()
	i.on.Store(true)
	defer i.on.Store(false)
	if err := system.AddMapping(apiRequests, divertedRequests); err != nil {
		return err
	}
	defer system.RemoveMapping(apiRequests)
	o := n.running.Clone()
	if own := n.store.Copies; own != "" {
		o.Routes = []*url.URL{routeTo(own)} // a clustered JetStream does not start without any route
	}
	return n.ReloadOptions(o)
}
