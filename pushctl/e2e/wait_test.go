//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

// A laggard is a client that reads less than it is sent. Rates are messages of 1 KB per second.
type laggard struct {
	websocket     bool
	receiveBuffer int // bytes; the node sees the delay of a large buffer only in the answers to its pings
	sent, read    int
	queueMax      int
}

// TestWaitIsTheAgeThatClientsRecord compares top, conn and why with the ages that a client finds in its messages.
func TestWaitIsTheAgeThatClientsRecord(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup // the cases mostly wait, so they need no core each
	f := func(name string, l laggard) {
		all.Go(func() { t.Run(name, l.check) })
	}
	f("slow", laggard{receiveBuffer: 4096, sent: 40, read: 4, queueMax: 10_000})
	f("slow with a large buffer", laggard{websocket: true, receiveBuffer: 64 << 10, sent: 100, read: 20, queueMax: 10_000})
	f("stalled", laggard{receiveBuffer: 4096, sent: 40, queueMax: 10_000})
	f("lossy", laggard{receiveBuffer: 4096, sent: 40, read: 10, queueMax: 200})
	all.Wait()
}

func (l laggard) check(t *testing.T) {
	n := testprogram.Start(t, bin, "", "--knob", fmt.Sprint("queue.messages_max=", l.queueMax), "--knob", "queue.bytes_max=16MiB")
	next := l.connect(t, n.ClientAddress())
	var log arrivals
	var work sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer work.Wait()
	defer stop()
	work.Go(func() { repeatAt(ctx, l.sent, func() { publishTime(n) }) })
	if l.read > 0 {
		work.Go(func() { repeatAt(ctx, l.read, func() { log.read(t, next) }) })
	}
	var samples []waitSample
	n.Eventually("a long wait", func() bool {
		var top pushdapi.Top
		json.Unmarshal([]byte(n.Get("/v1/top")), &top) // an error leaves no rows
		return len(top.Rows) == 1 && top.Rows[0].Wait.Seconds >= 7
	})
	for began := time.Now(); time.Since(began) < 6*time.Second; {
		samples = append(samples, sampleWaits(t, n)...)
	}
	stop()
	work.Wait()
	log.read(t, next) // the message that was next during the last sample

	best := map[string]float64{}
	for _, s := range samples {
		// A window's mean keeps earlier ages for a while. The slack covers what the client's own buffers hide.
		if highest := log.highestAge(s.to); s.seconds > highest+1.5 {
			t.Errorf("%s reports %.1f s, but no message was older than %.1f s", s.command, s.seconds, highest)
		}
		best[s.command] = max(best[s.command], s.seconds/log.nextAge(s.from))
	}
	// The node's values are lower limits, and a busy machine can delay any one of its checks.
	for _, command := range []string{"top", "conn", "why"} {
		t.Logf("%s reports %.0f %% of the client's age", command, 100*best[command])
		if best[command] < 0.7 {
			t.Errorf("%s is too low", command)
		}
	}
}

// connect returns a function that reads the client's next frame.
func (l laggard) connect(t *testing.T, address string) (next func() ([]byte, error)) {
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, l.receiveBuffer)
		})
	}}
	conn, err := dialer.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(3 * patience))
	in := bufio.NewReaderSize(conn, 256)
	upgrade := ""
	if l.websocket {
		upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
	}
	fmt.Fprintf(conn, "GET /connect?user=u HTTP/1.1\r\nHost: node\r\n%s\r\n", upgrade)
	response, err := http.ReadResponse(in, nil)
	if err != nil {
		t.Fatal(err)
	}
	if l.websocket {
		return func() ([]byte, error) {
			frame, _, err := wsutil.ReadData(struct {
				io.Reader
				io.Writer
			}{in, conn}, ws.StateClientSide)
			return frame, err
		}
	}
	lines := bufio.NewReaderSize(response.Body, 256)
	return func() ([]byte, error) { return lines.ReadBytes('\n') }
}

func repeatAt(ctx context.Context, perSecond int, f func()) {
	tick := time.NewTicker(time.Second / time.Duration(perSecond))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			f()
		}
	}
}

// publishTime sends a message that has the time of its publish.
func publishTime(n *testprogram.Node) {
	body := fmt.Sprintf(`{"user":"u","data":"published %d %s"}`, time.Now().UnixMicro(), strings.Repeat("x", 950))
	response, err := n.HTTP.Post("http://node/v1/send?wait=0s", "application/json", strings.NewReader(body))
	if err != nil {
		n.T.Error(err)
		return
	}
	io.Copy(io.Discard, response.Body)
	response.Body.Close()
}

// arrivals are the messages that a client has read, in order.
type arrivals []struct{ published, read time.Time }

var publishedAt = regexp.MustCompile(`published (\d+)`)

// read adds the next message.
func (a *arrivals) read(t *testing.T, next func() ([]byte, error)) {
	for {
		frame, err := next()
		if err != nil {
			t.Error(err)
			return
		}
		if m := publishedAt.FindSubmatch(frame); m != nil {
			micros, _ := strconv.ParseInt(string(m[1]), 10, 64)
			*a = append(*a, struct{ published, read time.Time }{time.UnixMicro(micros), time.Now()})
			return
		}
	}
}

// nextAge returns the age that the client's next message had at a time.
func (a arrivals) nextAge(at time.Time) float64 {
	for _, m := range a {
		if m.read.After(at) {
			return at.Sub(m.published).Seconds()
		}
	}
	return 0
}

// highestAge returns the highest age of a message up to a time.
func (a arrivals) highestAge(at time.Time) float64 {
	highest := a.nextAge(at)
	for _, m := range a {
		if !m.read.After(at) {
			highest = max(highest, m.read.Sub(m.published).Seconds())
		}
	}
	return highest
}

// A waitSample is the wait that a command reported between two times.
type waitSample struct {
	command  string
	from, to time.Time
	seconds  float64
}

func sampleWaits(t *testing.T, n *testprogram.Node) (samples []waitSample) {
	sample := func(into any, seconds func() float64, args ...string) {
		from := time.Now()
		out, err := n.Ctl(bin, append(args, "-o", "json")...)
		if err == nil {
			err = json.Unmarshal([]byte(out), into)
		}
		if err != nil { // the loop may be too slow to respond
			t.Logf("%s: %v", args[0], err)
			return
		}
		samples = append(samples, waitSample{args[0], from, time.Now(), seconds()})
	}
	var top pushdapi.Top
	var row pushdapi.ConnRow
	sample(&top, func() float64 {
		if len(top.Rows) > 0 {
			row = top.Rows[0]
		}
		return row.Wait.Seconds
	}, "top")
	var conn pushdapi.Conn
	sample(&conn, func() float64 { return max(conn.Wait.Seconds, conn.WaitBy["1s"].Seconds) }, "conn", row.Conn)
	var why struct{ Seen pushdapi.Watched }
	sample(&why, func() float64 { return why.Seen.WaitSeconds }, "why", row.Conn, "--for", "500ms", "--no-probe")
	return samples
}
