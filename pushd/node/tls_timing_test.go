//go:build integration

package node_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// BenchmarkTLS is what an idle connection takes of the node's heap and of its memory
// outside, and the CPU per message of 200 bytes, broadcast to many connections and
// to few: without TLS, with Go's library, and with tls.own_records; and the CPU for a
// client to come in. The clients are in a process of their own. They offer the key
// exchange that browsers do, X25519MLKEM768; GODEBUG=tlsmlkem=0 leaves X25519.
func BenchmarkTLS(b *testing.B) {
	for _, conns := range []int{100, 5000} {
		for _, way := range []string{"plain", "library", "own"} {
			b.Run(fmt.Sprintf("%s/%dconns", way, conns), func(b *testing.B) { benchTLS(b, way, conns) })
		}
	}
}

func benchTLS(b *testing.B, way string, conns int) {
	n, _ := startTLS(b, func(c *testnode.Config) {
		c.Knobs["tls.own_records"] = map[bool]string{true: "on", false: "off"}[way == "own"]
		if way == "plain" {
			c.Listen, c.ListenTLS = c.ListenTLS, []string{}
			c.TLS.Certs, c.TLS.Keys = nil, nil
		}
	})
	heap, slab := held(n)
	clients := exec.Command(os.Args[0], "-test.run=^TestTLSClients$")
	clients.Env = append(os.Environ(), fmt.Sprintf("TLS_CLIENTS=%s %s %d", way, n.Client(), conns))
	clients.Stderr = os.Stderr
	in, err := clients.StdinPipe()
	if err != nil {
		b.Fatal(err)
	}
	out, err := clients.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	open := cpu()
	if err := clients.Start(); err != nil {
		b.Fatal(err)
	}
	defer clients.Wait() //nolint:errcheck // it ends with its input
	defer in.Close()
	if line, err := bufio.NewReader(out).ReadString('\n'); !strings.HasPrefix(line, "ready") {
		b.Fatal(line, err)
	}
	open = cpu() - open
	heap2, slab2 := held(n)

	data := []byte(`"` + strings.Repeat("x", 200) + `"`)
	sent, before := uint64(0), cpu()
	for b.Loop() {
		if _, err := n.API.Broadcast(b.Context(), pushdapi.Send{Data: data}); err != nil {
			b.Fatal(err)
		}
		sent += uint64(conns)
	}
	n.Eventually("all is delivered", func(s *pushdapi.Stats) bool { return s.Totals.Delivered >= sent })
	b.ReportMetric(float64(open.Microseconds())/float64(conns), "cpu-µs/client")
	b.ReportMetric(float64(heap2-heap)/float64(conns), "heap-B/conn")
	b.ReportMetric(float64(slab2-slab)/float64(conns), "slab-B/conn")
	b.ReportMetric(float64(cpu()-before)/float64(sent), "cpu-ns/msg")
}

// held is the live heap and what is in use outside.
func held(n *testnode.Node) (heap, slab int64) {
	for range 3 {
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc), n.Stats().Memory.SlabBytes
}

func cpu() time.Duration {
	var r unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// TestTLSClients is the process of the clients of BenchmarkTLS.
func TestTLSClients(t *testing.T) {
	var way, addr string
	var conns int
	if _, err := fmt.Sscan(os.Getenv("TLS_CLIENTS"), &way, &addr, &conns); err != nil {
		t.Skip("started by BenchmarkTLS")
	}
	var open, gone sync.WaitGroup
	some := make(chan struct{}, 8)
	all := make(chan net.Conn, conns)
	for i := range conns {
		open.Add(1)
		some <- struct{}{}
		gone.Go(func() {
			c, err := net.Dial("tcp", addr)
			if err == nil && way != "plain" {
				c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
			}
			if err == nil {
				_, err = fmt.Fprintf(c, "GET /connect?user=u%d HTTP/1.1\r\nHost: push.example\r\n\r\n", i)
			}
			if err != nil {
				t.Error(err)
				open.Done()
				return
			}
			all <- c
			buf := make([]byte, 4096)
			_, err = io.ReadAtLeast(c, buf, 100) // the head of the answer
			<-some
			open.Done()
			for err == nil {
				_, err = c.Read(buf)
			}
		})
	}
	open.Wait()
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
	close(all)
	for c := range all {
		c.Close()
	}
	gone.Wait()
}
