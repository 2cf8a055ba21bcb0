//go:build e2e

package e2e

import (
	"bufio"
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
)

// pusherTarget is a server under BenchmarkPusher.
type pusherTarget struct {
	pid          int
	clients, api string
	native       bool // clients and calls use the node's own protocol
	received     atomic.Int64
}

// BenchmarkPusher compares Pusher connections with native ones, and with pusher_baseline.mjs. Each connection is in
// one private channel. It reports the memory of a further idle connection, and the server's CPU time for each
// delivery of an event to all connections and of an event to one connection. Run it with -benchtime 1x.
func BenchmarkPusher(b *testing.B) {
	for _, native := range []bool{true, false} {
		b.Run(map[bool]string{true: "native", false: "pusher"}[native], func(b *testing.B) {
			apps := pusherApps(b, "")
			if native { // which have no token, and so cannot use the names of a Pusher application
				apps = []string{"--app", "shop"}
			}
			p := startPushd(b, append(apps, "--loops", "1", "--knob", "heartbeat.ws.interval=70s")...)
			(&pusherTarget{pid: p.Cmd.Process.Pid, clients: p.client[0], api: p.private, native: native}).measure(b)
		})
	}
	b.Run("baseline", func(b *testing.B) {
		cmd := exec.CommandContext(b.Context(), "node", "--expose-gc", "pusher_baseline.mjs")
		cmd.Stderr = b.Output()
		out, _ := cmd.StdoutPipe()
		if err := cmd.Start(); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = cmd.Wait() })
		var address string
		if _, err := fmt.Fscan(out, &address); err != nil {
			b.Fatalf("the baseline did not start; scripts/test-deps.sh installs its ws package: %v", err)
		}
		(&pusherTarget{pid: cmd.Process.Pid, clients: address, api: address}).measure(b)
	})
}

func (s *pusherTarget) measure(b *testing.B) {
	const warm, more, toAll, toOne = 1000, 8000, 10, 6000
	s.open(b, warm, "private-all")
	before := s.memory(b)
	s.open(b, more, "private-all")
	b.ReportMetric(float64(s.memory(b)-before)/more, "B/conn")
	s.open(b, 1, "private-one")
	b.ReportMetric(s.deliver(b, "private-all", toAll, warm+more), "cpu-µs/fan-out-delivery")
	b.ReportMetric(s.deliver(b, "private-one", toOne, 1), "cpu-µs/single-event")
	b.ReportMetric(0, "ns/op")
}

func pusherSignature(text string) string {
	h := hmac.New(sha256.New, []byte("7ad3773142a6692b25b8"))
	h.Write([]byte(text))
	return fmt.Sprintf("%x", h.Sum(nil))
}

func (s *pusherTarget) open(b *testing.B, n int, channel string) {
	socketID := regexp.MustCompile(`\d+\.\d+`)
	for i := range n {
		path := "/app/shop-key?protocol=7"
		if s.native {
			path = fmt.Sprintf("/connect?user=shop:%d-%d", n, i)
		}
		conn, early, _, err := ws.Dial(b.Context(), "ws://"+s.clients+path)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { conn.Close() })
		if early == nil {
			early = bufio.NewReaderSize(conn, 512)
		}
		socket := struct {
			io.Reader
			io.Writer
		}{early, conn}
		hello, _ := wsutil.ReadServerText(socket)
		join := fmt.Sprintf(`{"event":"pusher:subscribe","data":{"channel":%q,"auth":"shop-key:%s"}}`, channel, pusherSignature(string(socketID.Find(hello))+":"+channel))
		if s.native {
			join = `{"type":"bind","group":"shop:` + channel + `"}`
		}
		_ = wsutil.WriteClientText(conn, []byte(join))
		if got, err := wsutil.ReadServerText(socket); err != nil || strings.Contains(string(got), "error") {
			b.Fatalf("%s: %s, %v", join, got, err)
		}
		go func() { // ends with the connection
			for _, err := wsutil.ReadServerText(socket); err == nil; _, err = wsutil.ReadServerText(socket) {
				s.received.Add(1)
			}
		}()
	}
}

// deliver sends events of 200 B one after the other, and returns the µs of CPU time for each delivery.
func (s *pusherTarget) deliver(b *testing.B, channel string, events, subscribers int) float64 {
	s.received.Store(0)
	before := s.cpu(b)
	for i := range events {
		text := fmt.Sprintf("%0189d", i)
		body := fmt.Sprintf(`{"channel":%q,"name":"e","data":"{\"text\":\"%s\"}"}`, channel, text)
		query := fmt.Sprintf("auth_key=shop-key&auth_timestamp=%d&auth_version=1.0&body_md5=%x", time.Now().Unix(), md5.Sum([]byte(body)))
		path := "/apps/1001/events?" + query + "&auth_signature=" + pusherSignature("POST\n/apps/1001/events\n"+query)
		if s.native {
			path, body = "/v1/send", fmt.Sprintf(`{"group":"shop:%s","event":"e","data":{"text":%q}}`, channel, text)
		}
		s.request(b, http.MethodPost, path, body)
	}
	eventually(b, "all events arrive", func() bool { return s.received.Load() == int64(events*subscribers) })
	return float64((s.cpu(b) - before).Microseconds()) / float64(events*subscribers)
}

func (s *pusherTarget) request(b *testing.B, method, path, body string) string {
	r, _ := http.NewRequestWithContext(b.Context(), method, "http://"+s.api+path, strings.NewReader(body))
	response, err := http.DefaultClient.Do(r)
	if err != nil || response.StatusCode != http.StatusOK {
		b.Fatal(path, response, err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

// memory returns the live heap after a garbage collection, and the pages in which pushd keeps its records. That
// favours the baseline, whose sockets also have native objects.
func (s *pusherTarget) memory(b *testing.B) int64 {
	number := func(pattern, text string) int64 {
		n, _ := strconv.ParseInt(regexp.MustCompile(pattern).FindStringSubmatch(text)[1], 10, 64)
		return n
	}
	const heap = "/debug/pprof/heap?gc=1&debug=1"
	s.request(b, http.MethodGet, heap, "") // pools and finalizers need a second collection
	return number(`HeapAlloc = (\d+)`, s.request(b, http.MethodGet, heap, "")) + number(`Pss_Shmem: +(\d+)`, s.proc(b, "smaps_rollup"))<<10
}

func (s *pusherTarget) cpu(b *testing.B) time.Duration {
	_, fields, _ := strings.Cut(s.proc(b, "stat"), ") ")
	user, _ := strconv.Atoi(strings.Fields(fields)[11])
	system, _ := strconv.Atoi(strings.Fields(fields)[12])
	return time.Duration(user+system) * 10 * time.Millisecond
}

func (s *pusherTarget) proc(b *testing.B, name string) string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", s.pid, name))
	if err != nil {
		b.Fatal(err)
	}
	return string(text)
}
