//go:build e2e

package e2e

import (
	"crypto/tls"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	pushclient "github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// BenchmarkTLSDrain drains a node with 10,000 TLS clients, which move to a second node with their session tickets.
// It reports that node's CPU time, for this build and for the last release.
func BenchmarkTLSDrain(b *testing.B) {
	const clients = 10_000
	for _, p := range [][2]string{{"current", testlan.Program("pushd")}, {"released", filepath.Join(testrelease.Programs(b, testrelease.Latest), "pushd")}} {
		b.Run(p[0], func(b *testing.B) {
			files := tlstest.New(b).Issue(b.TempDir(), "push.test")
			f := startFleetOn(b, 2, func(n *node) {
				n.program = p[1]
				n.args = append(n.args, "--listen-tls", n.tlsAddr(), "--tls-cert", files.Cert, "--tls-key", files.Key)
			})
			<-time.After(20 * time.Second) // until the nodes have exchanged their keys
			var open, failed atomic.Int64
			for i := range clients {
				reaches(b, &open, i-100)
				go f.moveWithTicket(userName(i), &open, &failed) // ends with the benchmark
			}
			reaches(b, &open, clients)

			target, began := f.nodes[1], time.Now()
			before := target.stats().Process
			if _, err := f.nodes[0].api.Drain(b.Context(), pushdapi.DrainOrder{Rate: 1000}); err != nil {
				b.Fatal(err)
			}
			reaches(b, &open, 2*clients)
			b.ReportMetric(time.Since(began).Seconds(), "s")
			<-time.After(time.Second) // for the node's next sample
			after := target.stats()
			used := after.Process.CPUUserSeconds + after.Process.CPUSystemSeconds - before.CPUUserSeconds - before.CPUSystemSeconds
			b.ReportMetric(used*1e6/clients, "cpu-µs/client")
			b.ReportMetric(float64(after.TLS.Resumed), "resumed")
			b.ReportMetric(float64(failed.Load()), "failed")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// moveWithTicket connects a client to each node in turn, and keeps its TLS session in between.
func (f *fleet) moveWithTicket(user string, open, failed *atomic.Int64) {
	options := pushclient.DialOptions{Token: f.sign(claims{"sub": user}), Transport: &http.Transport{
		TLSClientConfig: &tls.Config{ServerName: "push.test", InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1)}}}
	for _, n := range f.nodes {
		c, err := pushclient.Dial(f.t.Context(), "https://"+n.tlsAddr()+"/connect", options)
		open.Add(1)
		if err != nil {
			failed.Add(1)
			continue
		}
		for err == nil {
			_, err = c.Next(time.Hour)
		}
		c.Close()
	}
}
