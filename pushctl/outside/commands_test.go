package outside

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/promtest"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/outside/sockets"
)

func listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func portOf(l net.Listener) uint16 { return uint16(l.Addr().(*net.TCPAddr).Port) }

func connect(t testing.TB, l net.Listener) (client, server net.Conn) {
	t.Helper()
	client, err := (&net.Dialer{KeepAlive: -1}).Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return client, server
}

// export runs an exporter until the test ends, and returns a function that scrapes it.
func export(t *testing.T, sel sockets.Selector) (scrape func() *promtest.Page) {
	log, w := io.Pipe()
	x := &exporter{selector: sel, every: 50 * time.Millisecond, log: w}
	done := make(chan error)
	go func() { // ends with the test's context
		err := x.run(t.Context(), "127.0.0.1:0")
		w.Close()
		done <- err
	}()
	t.Cleanup(func() {
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("the exporter ended with %v", err)
		}
	})
	url, ok := "", false
	for lines := bufio.NewScanner(log); !ok && lines.Scan(); {
		url, ok = strings.CutPrefix(lines.Text(), "serving ")
	}
	go io.Copy(io.Discard, log) // ends with the exporter
	return func() *promtest.Page {
		resp, err := http.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		page := promtest.Read(string(text), "name", "pid", "window", "over", "by")
		if len(page.Problems) > 0 {
			t.Fatal(page.Problems)
		}
		return page
	}
}

func TestExportCountsAStalledClient(t *testing.T) {
	t.Parallel()
	l := listen(t)
	connect(t, l)
	_, stalled := connect(t, l)
	go stalled.Write(make([]byte, 32<<20)) // ends when the connection closes
	scrape := export(t, sockets.Selector{PID: os.Getpid(), Ports: []uint16{portOf(l)}})
	for series, want := range map[string]float64{
		"up": 1, "connections": 2, "queued_connections": 1, "never_draining_connections": 1,
		`held_connections{by="client"}`: 1, `held_connections{by="server"}`: 0, `waiting_connections{over="1s"}`: 1,
	} {
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
			got, ok := scrape().Value("pushctl_server_" + series)
			if ok && got == want {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s is %v (present: %v), want %v", series, got, ok, want)
			}
		}
	}

	got := strings.Join(scrape().Names(), "\n") + "\n"
	if want, err := os.ReadFile("testdata/metrics.txt"); err != nil || got != string(want) {
		t.Errorf("the metric names differ from testdata/metrics.txt (%v):\n%s", err, got)
	}
}

func TestExportReportsAUnitThatIsDown(t *testing.T) {
	t.Parallel()
	page := export(t, sockets.Selector{Unit: "no-such-unit"})()
	if up, ok := page.Value("pushctl_server_up"); !ok || up != 0 || len(page.Names()) != 1 {
		t.Errorf("up is %v among %v, want only up 0", up, page.Names())
	}
}

func TestExportRefusesBadInput(t *testing.T) {
	t.Parallel()
	l := listen(t)
	self := "--pid " + strconv.Itoa(os.Getpid())
	f := func(line string, code int, want string) {
		t.Helper()
		var errs strings.Builder
		e := app.Blank()
		e.Err = &errs
		if got := app.Run(strings.Fields("export "+line), e, Export); got != code || !strings.Contains(errs.String(), want) {
			t.Errorf("export %s: exit %d: %s\nwant exit %d: %s", line, got, errs.String(), code, want)
		}
	}
	f("", 2, "either --pid P or --unit NAME")
	f(self+" --unit nginx", 2, "either --pid P or --unit NAME")
	f("--pid 0", 2, "expected a process ID")
	f("--unit a/b", 2, "expected the name of a systemd unit")
	f(self+" --port 70000", 2, "from 1 to 65535")
	f(self+" --max-cpu lots", 2, "expected 0% to 100%")
	f(self+" --node gw-1", 2, "cannot be combined with --node")
	f("--pid 2147483647", 1, "process 2147483647 is not running")
	f(self+" --port 1", 1, "is not listening on the TCP ports [1]")
	f(self+" --listen "+l.Addr().String(), 1, "address already in use")
}

func TestIntervalKeepsTheCPULimit(t *testing.T) {
	f := func(cost time.Duration, maxCPU float64, want time.Duration) {
		t.Helper()
		if got := interval(time.Second, cost, maxCPU); got != want {
			t.Errorf("a sample of %v at %v: every %v, want %v", cost, maxCPU, got, want)
		}
	}
	f(10*time.Millisecond, 0.02, time.Second)
	f(100*time.Millisecond, 0.02, 5*time.Second)
	f(100*time.Millisecond, 0, time.Second)
}
