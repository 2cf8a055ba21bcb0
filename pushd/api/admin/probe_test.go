//go:build integration

package admin

import (
	"bufio"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

func TestProbeIsRelayedAndRecorded(t *testing.T) {
	const valid = `{"kind":"gc","duration_ns":300000000000,"max_cpu":0.5}`
	b := newBench(t)
	b.c.ProbeSocket = filepath.Join(testprogram.ShortDir(t), "probe.sock")
	b.refused(t, "POST", "/v1/probe", valid, 404, "not_found", "systemctl enable --now pushctl-probe.socket")
	b.refused(t, "POST", "/v1/probe", `{"kind":"gc","pid":7}`, 400, "bad_body", "unknown field")
	b.refused(t, "POST", "/v1/probe", `{"kind":"gc"}`, 400, "bad_body", "duration")

	l, err := net.Listen("unix", b.c.ProbeSocket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	received := make(chan []byte, 1)
	go func() { // ends with the listener
		for first := true; ; first = false {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if first {
				io.WriteString(c, "{}\n")
				request, _ := io.ReadAll(c)
				received <- request
			}
			c.Close()
		}
	}()
	stream, err := b.client.Probe(t.Context(), pushdapi.ProbeRequest{Kind: "gc", Duration: 5 * time.Minute, MaxCPU: 0.5})
	if err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(stream).ReadString('\n'); line != "{}\n" {
		t.Errorf("relayed %q, %v", line, err)
	}
	stream.Close() // must close the connection to the service
	if got := string(<-received); got != valid+"\n" {
		t.Errorf("the service received %q", got)
	}
	if e := b.c.Timeline.Last(timeline.KindProbe); e.Text != "requested probe gc of the node for 5m0s" || e.By == "" {
		t.Errorf("timeline: %+v", e)
	}
	b.refused(t, "POST", "/v1/probe", valid, 503, "busy", "did not respond")
}
