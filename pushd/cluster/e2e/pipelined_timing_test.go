//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// BenchmarkPipelined measures the time for 1,000 pipelined requests to different users on three nodes. The other
// nodes are 1 ms away from the publisher's node. Fleets of this build alternate with fleets of the last release.
func BenchmarkPipelined(b *testing.B) {
	programs := [][2]string{
		{"current", testlan.Program("pushd")},
		{"released", filepath.Join(testrelease.Programs(b, testrelease.Latest), "pushd")},
	}
	for _, p := range slices.Concat(programs, programs) {
		b.Run(p[0], func(b *testing.B) {
			const users, rounds = 1000, 5
			f := startFleetOn(b, 3, func(n *node) { n.program = p[1] }, "--knob", "publish.wait=30s")
			newHerd(b, f, users).come(b)
			f.lan.Distant("n2", "n3")(2 * time.Millisecond)
			<-time.After(4 * time.Second) // until the owners rely on the subscriptions
			var took []float64
			for range rounds {
				took = append(took, f.nodes[0].pipeline(users).Seconds()*1e3)
			}
			slices.Sort(took)
			b.ReportMetric(took[0], "min-ms")
			b.ReportMetric(took[rounds/2], "median-ms")
			b.ReportMetric(took[rounds-1], "max-ms")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkLibraryAtADistance compares the rate of the Go library with that of plain batches of 500 messages. The
// round trip between the publisher's node and the two others takes 1.2 ms.
func BenchmarkLibraryAtADistance(b *testing.B) {
	const users, messages, batch, rounds = 1000, 20_000, 500, 5
	f := startFleetOn(b, 3, func(*node) {})
	newHerd(b, f, users).come(b)
	f.lan.Distant("n2", "n3")(1200 * time.Microsecond)
	<-time.After(4 * time.Second) // until the owners rely on the subscriptions
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", f.nodes[0].socket)
	}}
	data := json.RawMessage(fmt.Sprintf(`"%198d"`, 0))
	var plain, library []float64
	for round := range rounds {
		began := time.Now()
		for first := 0; first < messages; first += batch {
			var lines []byte
			for i := first; i < first+batch; i++ {
				lines = fmt.Appendf(lines, `{"user":%q,"id":"%d-%d","data":%s}`+"\n", userName(i%users), round, i, data)
			}
			response, err := (&http.Client{Transport: transport}).Post("http://localhost/v1/publish", "application/x-ndjson", bytes.NewReader(lines))
			if err != nil {
				b.Fatal(err)
			}
			body, err := io.ReadAll(response.Body)
			response.Body.Close()
			if !bytes.Contains(body, fmt.Appendf(nil, `"delivered":%d`, batch)) {
				b.Fatalf("got %s, %v", body, err)
			}
		}
		plain = append(plain, messages/time.Since(began).Seconds())

		began = time.Now()
		publisher := publish.New([]string{"http://localhost"}, publish.Options{Transport: transport})
		for i := range messages {
			err := publisher.Queue(b.Context(), publish.Message{User: userName(i % users), Data: data}, func(r publish.Result, err error) {
				if r.Delivered != 1 {
					b.Errorf("got %+v, %v", r, err)
				}
			})
			if err != nil {
				b.Fatal(err)
			}
		}
		if err := publisher.Flush(b.Context()); err != nil {
			b.Fatal(err)
		}
		library = append(library, messages/time.Since(began).Seconds())
	}
	slices.Sort(plain)
	slices.Sort(library)
	b.ReportMetric(plain[rounds/2], "plain-msgs/s")
	b.ReportMetric(library[rounds/2], "library-msgs/s")
	b.ReportMetric(0, "ns/op")
}

// pipeline sends a request for each user on one connection, and returns the time until the last response.
func (n *node) pipeline(users int) time.Duration {
	var requests []byte
	for i := range users {
		body := fmt.Sprintf(`{"user":%q,"data":"%198d"}`, userName(i), i)
		requests = fmt.Appendf(requests, "POST /v1/send HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	}
	c, err := net.Dial("unix", n.socket)
	if err != nil {
		n.t.Fatal(err)
	}
	defer c.Close()
	began, responses := time.Now(), bufio.NewReader(c)
	go c.Write(requests) // ends with the connection
	for range users {
		response, err := http.ReadResponse(responses, nil)
		if err != nil {
			n.t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		if !bytes.Contains(body, []byte(`"delivered":1`)) {
			n.t.Fatalf("got %s, %v", body, err)
		}
	}
	return time.Since(began)
}
