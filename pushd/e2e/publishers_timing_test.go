//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// cpuOf returns the CPU time that a node spends while f runs.
func cpuOf(b *testing.B, n *process, f func()) time.Duration {
	spent := func() time.Duration {
		const schedulerClock = 2 // clock_getcpuclockid(3) builds the same ID; /proc/PID/stat has only steps of 10 ms
		var now unix.Timespec
		if err := unix.ClockGettime(int32(^n.Cmd.Process.Pid<<3|schedulerClock), &now); err != nil {
			b.Fatal(err)
		}
		return time.Duration(now.Nano())
	}
	before := spent()
	f()
	return spent() - before
}

// rounds collects one value of each metric in each round.
type rounds map[string][]float64

func (r rounds) add(unit string, v float64) { r[unit] = append(r[unit], v) }

func (r rounds) reportMedians(b *testing.B) {
	for unit, values := range r {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
	b.ReportMetric(0, "ns/op")
}

// BenchmarkSequentialSends compares the node's CPU time for each library with that for POST /v1/send on a kept
// connection, from the same language. The messages have an ID and 200 B, and go over TLS to one connected user.
// Each iteration is a round of both, and the results are medians: run it with -benchtime 5x.
func BenchmarkSequentialSends(b *testing.B) {
	const sends = 2000
	goCommand, jsCommand := buildPublishers(b, "")
	files := tlstest.New(b).Issue(b.TempDir(), "localhost")
	b.Setenv("SSL_CERT_FILE", files.CA)
	b.Setenv("NODE_EXTRA_CA_CERTS", files.CA)
	f := func(name string, command []string) {
		b.Run(name, func(b *testing.B) {
			n := startPushd(b, append(publishTokenFlags(b), "--api", "127.0.0.1:0", "--api-tls-cert", files.Cert, "--api-tls-key", files.Key)...)
			subscriber, err := http.Get("http://" + n.client[0] + "/connect?user=ann")
			if err != nil {
				b.Fatal(err)
			}
			defer subscriber.Body.Close()
			go io.Copy(io.Discard, subscriber.Body) // ends with Close
			id := 0
			perSend := func(mode string) float64 {
				var lines []byte
				for range sends {
					id++
					lines = fmt.Appendf(lines, `{"user":"ann","data":"%0200d","id":"%d"}`+"\n", id, id)
				}
				cpu := cpuOf(b, n, func() {
					output(b, lines, slices.Concat(command, []string{"https://" + n.apiAddress(), publishToken, mode})...)
				})
				return cpu.Seconds() * 1e6 / sends
			}
			results := rounds{}
			for b.Loop() {
				plain, library := perSend("plain"), perSend("sequential")
				results.add("plain-cpu-µs/send", plain)
				results.add("library-cpu-µs/send", library)
				results.add("library/plain", library/plain)
			}
			results.reportMedians(b)
		})
	}
	f("go", goCommand)
	f("js", jsCommand)
}

// BenchmarkStreamAtFullRate compares this build with the last release. The messages have 200 B and go to users who are
// not connected, so that only the stream is measured. Each iteration is a round of both, and the results are medians:
// run it with -benchtime 5x.
func BenchmarkStreamAtFullRate(b *testing.B) {
	f := func(name, query string, lines int, sized bool) {
		b.Run(name, func(b *testing.B) {
			now, old := startPushd(b), serving(b, launchAt(b, filepath.Join(testrelease.Programs(b, testrelease.Latest), "pushd")))
			var body []byte
			for i := range lines {
				body = fmt.Appendf(body, `{"user":"user-%d","data":"%0200d"}`+"\n", i%10_000, i)
			}
			results := rounds{}
			rate := func(name string, n *process) float64 {
				began := time.Now()
				cpu := cpuOf(b, n, func() { postStream(b, "http://"+n.private+"/v1/publish"+query, body, sized, lines) })
				rate := float64(lines) / time.Since(began).Seconds()
				results.add(name+"-lines/s", rate)
				results.add(name+"-cpu-µs/line", cpu.Seconds()*1e6/float64(lines))
				return rate
			}
			for b.Loop() {
				results.add("rate-now/released", rate("now", now)/rate("released", old))
			}
			results.reportMedians(b)
		})
	}
	f("chunked", "", 500_000, false)
	f("content-length", "", 500_000, true)
	f("chunked-each", "?results=each", 50_000, false)
	f("content-length-each", "?results=each", 50_000, true)
}

func postStream(b *testing.B, url string, body []byte, sized bool, lines int) {
	var in io.Reader = bytes.NewReader(body)
	if !sized {
		in = struct{ io.Reader }{in}
	}
	response, err := http.Post(url, "application/x-ndjson", in)
	if err != nil {
		b.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	last := string(text[bytes.LastIndexByte(bytes.TrimSpace(text), '\n')+1:])
	if err != nil || !strings.HasPrefix(last, fmt.Sprintf(`{"lines":%d,`, lines)) || strings.Contains(last, "error") {
		b.Fatalf("the last result is %s, %v", last, err)
	}
}
