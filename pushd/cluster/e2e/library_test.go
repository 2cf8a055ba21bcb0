//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestLibraryPublishesThroughAFailover kills the node that the Go library publishes to, and then the one to which it
// has switched.
func TestLibraryPublishesThroughAFailover(t *testing.T) {
	underTraffic(t, false, func(c *crowd, _ *publisher) {
		ctx, cancel := context.WithCancel(t.Context())
		var work sync.WaitGroup
		defer work.Wait()
		defer cancel()
		p := &libraryPublisher{publisher: newPublisher(c.fleet, c.h, 100, len(c.devices)*4/5, rand.New(rand.NewPCG(testlan.Seed(t), 100)))}
		work.Go(func() { p.run(ctx) })
		for _, victim := range c.fleet.nodes[:2] {
			before := p.results.Load()
			testlan.Eventually(t, "the library has published", func() bool { return p.results.Load() > before+100 })
			victim.proc.Kill()
			testlan.Eventually(t, "the keepers give "+victim.id+" up", func() bool { s := c.fleet.nodes[2].stats(); return s != nil && len(s.Links) == 1 })
			victim.run()
			c.fleet.healthy()
			c.whole(t)
		}
	})
}

// libraryPublisher is a back end that uses the Go library.
type libraryPublisher struct {
	*publisher
	results atomic.Int64
}

// run queues bursts of messages until ctx ends, and then waits for their results.
func (p *libraryPublisher) run(ctx context.Context) {
	var urls []string
	for _, n := range p.fleet.nodes {
		urls = append(urls, "http://"+n.id)
	}
	library := publish.New(urls, publish.Options{Transport: p})
	const waitingMax = 200 // on a slow machine, the library would give up a longer backlog unsent
	var queued int64
	for ctx.Err() == nil {
		for range 1 + p.rand.IntN(30) {
			to, class := p.draw()
			if to.toAll() || queued-p.results.Load() >= waitingMax {
				continue
			}
			queued++
			n, s := p.begin(to, class)
			m := publish.Message{User: s.User, Users: s.Users, Group: s.Group, ID: s.ID, Class: s.Class, Data: s.Data}
			err := library.Queue(context.Background(), m, func(r publish.Result, err error) {
				p.h.answered(n, err == nil, resultOf(r))
				p.results.Add(1)
			})
			if err != nil {
				p.fleet.t.Error(err)
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(10 * p.pace): // the rate of the traffic
		}
	}
	if err := library.Flush(context.Background()); err != nil {
		p.fleet.t.Error(err)
	}
}

func resultOf(r publish.Result) pushdapi.Result {
	dropped := map[string]uint64{}
	for reason, n := range r.Dropped {
		dropped[reason] = uint64(n)
	}
	return pushdapi.Result{Delivered: uint64(r.Delivered), Stored: uint64(r.Stored), Pending: uint64(r.Pending), Dropped: dropped}
}

var messageID = regexp.MustCompile(`"id":"m(\d+)"`)

// RoundTrip sends a request of the library to a node's socket, and records an attempt for each of its messages.
func (p *libraryPublisher) RoundTrip(r *http.Request) (*http.Response, error) {
	to := p.fleet.nodes[slices.IndexFunc(p.fleet.nodes, func(n *node) bool { return n.id == r.URL.Host })]
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Body, r.Host = io.NopCloser(bytes.NewReader(body)), "localhost"
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", to.socket)
	}}
	response, err := transport.RoundTrip(r)
	for _, id := range messageID.FindAllSubmatch(body, -1) {
		n, _ := strconv.Atoi(string(id[1])) // digits
		p.attempted(n, to, err)
	}
	return response, err
}
