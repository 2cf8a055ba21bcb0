//go:build integration

package node_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// crowdSize is small for every day; DRAIN_CLIENTS=19000 shows a full node.
func crowdSize(t *testing.T) int {
	text := os.Getenv("DRAIN_CLIENTS")
	if text == "" {
		return 60
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 10 {
		t.Fatalf("DRAIN_CLIENTS=%s: a number from 10 on", text)
	}
	return n
}

// wanderer is a client that goes where it is sent, and counts the stored messages that
// it has had, each once.
type wanderer struct {
	user string
	at   string // address
	next func(*wanderer, frameOfDrain) string
	had  map[string]bool
	got  atomic.Int64
	sent atomic.Int64 // away, by a drain frame
	last string
}

type frameOfDrain struct {
	Type      string   `json:"type"`
	Pos       string   `json:"pos"`
	AfterMS   int64    `json:"after_ms"`
	Addresses []string `json:"addresses"`
	ID        string   `json:"id"`
	Code      int      `json:"code"`
}

// run goes on until ctx ends; here is called with the first hello of each connection.
func (w *wanderer) run(ctx context.Context, here func()) error {
	for ctx.Err() == nil {
		if err := w.connect(ctx, here); err != nil {
			return fmt.Errorf("%s at %s: %w", w.user, w.at, err)
		}
	}
	return nil
}

func (w *wanderer) connect(ctx context.Context, here func()) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", w.at)
	if err != nil {
		return ignoreDone(ctx, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	fmt.Fprintf(conn, "GET /connect?user=%s&resume=1&last=%s HTTP/1.1\r\nHost: x\r\n\r\n", w.user, w.last)
	resp, err := http.ReadResponse(bufio.NewReaderSize(conn, 512), nil)
	if err != nil {
		return ignoreDone(ctx, err)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", resp.StatusCode)
	}
	lines, to := bufio.NewReaderSize(resp.Body, 512), w.at
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			w.at = to
			return nil
		}
		var f frameOfDrain
		if err := json.Unmarshal(line, &f); err != nil {
			return err
		}
		if f.Pos != "" {
			w.last = f.Pos
		}
		switch {
		case f.Type == "hello":
			here()
		case f.Type == "drain":
			w.sent.Add(1)
			to = w.next(w, f)
		case f.Type == "" && !w.had[f.ID]:
			w.had[f.ID] = true
			w.got.Add(1)
		}
	}
}

func ignoreDone(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func checkPace(t *testing.T, d pushdapi.Drain) {
	t.Helper()
	if most := 1 + d.Rate*d.Seconds; float64(d.Asked) > most {
		t.Fatalf("%d clients were sent away in %.1f s, at most %.0f should be", d.Asked, d.Seconds, most)
	}
}

// A node sends its clients away at a pace, while messages go on: nothing that is stored is
// lost, who is not asked stays after an end, and a second drain changes nothing.
func TestDrainUnderTraffic(t *testing.T) {
	t.Parallel()
	size := crowdSize(t)
	// The first drain would take an hour, so it is still running when the test ends it, however slow the machine is.
	slow, fast := float64(size)/time.Hour.Seconds(), max(40, float64(size)/20)
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string, inbox int) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = name, keepers.Addresses(), "127.0.0.1:0", inbox
			c.UnshareFiles = size > 5000
		})
	}
	a, b := start("a", 0), start("b", 1)
	waitFor(t, "a knows the inbox", func() bool {
		got, err := a.API.Send(t.Context(), pushdapi.Send{User: "nobody", Class: "stored", Data: []byte("1")})
		return err == nil && got.Stored == 1
	})

	waitFor(t, "a is ready", func() bool { return a.Ready() == nil })

	ctx, leave := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer leave()
	crowd, users := make([]*wanderer, size), make([]string, size)
	var came sync.WaitGroup
	for i := range crowd {
		users[i] = fmt.Sprint("u", i)
		w := &wanderer{user: users[i], at: a.Client(), had: map[string]bool{}, next: func(*wanderer, frameOfDrain) string { return b.Client() }}
		crowd[i] = w
		came.Add(1)
		all.Go(func() {
			if err := w.run(ctx, sync.OnceFunc(came.Done)); err != nil {
				t.Error(err)
			}
		})
		if i%100 == 99 { // no storm
			came.Wait()
		}
	}
	came.Wait()

	stored, stop := 0, make(chan struct{})
	traffic := make(chan error, 1)
	go func() { // ended by stop
		defer close(traffic)
		for ; ; stored++ {
			for from := 0; from < size; from += 5000 {
				m := pushdapi.Send{Users: users[from:min(size, from+5000)], Class: "stored", ID: fmt.Sprint("m", stored), Data: []byte("1")}
				if got, err := a.API.Send(t.Context(), m); err != nil || got.Stored != uint64(len(m.Users)) {
					traffic <- fmt.Errorf("message %d: %+v, %w", stored, got, err)
					return
				}
			}
			select {
			case <-stop:
				return
			case <-time.After(time.Duration(size) * 100 * time.Microsecond):
			}
		}
	}()

	first, err := a.API.Drain(t.Context(), pushdapi.DrainOrder{Rate: slow})
	if err != nil || first.State != pushdapi.DrainAll || first.Of != int64(size) || first.Again {
		t.Fatalf("drain: %+v, %v", first, err)
	}
	if err := a.Ready(); err == nil || a.Stats().State != "draining" {
		t.Errorf("ready: %v, state %s", err, a.Stats().State)
	}
	client := keepers.Client()
	defer client.Close()
	waitFor(t, "the keepers know", func() bool {
		nodes, err := client.Nodes(t.Context(), keeperapi.Read{})
		return err == nil && slices.ContainsFunc(nodes, func(i keeperapi.NodeInfo) bool { return i.ID == "a" && i.Health == "draining" })
	})
	waitFor(t, "some have left", func() bool { return b.Stats().Connections.Total > 0 })
	second, err := a.API.Drain(t.Context(), pushdapi.DrainOrder{Rate: 1e6})
	if err != nil || !second.Again || second.Rate != slow || second.Of != first.Of {
		t.Errorf("second drain: %+v, %v", second, err)
	}
	checkPace(t, second)

	if was, err := a.API.Undrain(t.Context()); err != nil || was.State != pushdapi.DrainAll || was.Done() {
		t.Errorf("undrain: %+v, %v", was, err)
	}
	asked := func() (n int64) {
		for _, w := range crowd {
			n += w.sent.Load()
		}
		return n
	}
	waitFor(t, "who was asked has left", func() bool {
		return a.Stats().Connections.Total+b.Stats().Connections.Total == int64(size) && b.Stats().Connections.Total == asked()
	})
	if a.Ready() != nil || a.Stats().Connections.Total == 0 {
		t.Errorf("after the end of the drain: ready %v, %d connections", a.Ready(), a.Stats().Connections.Total)
	}

	if _, err := a.API.Drain(t.Context(), pushdapi.DrainOrder{Rate: fast}); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "all have left", func() bool {
		d, err := a.API.Draining(t.Context())
		checkPace(t, d)
		return err == nil && d.Done() && b.Stats().Connections.Total == int64(size)
	})
	close(stop)
	if err := <-traffic; err != nil {
		t.Fatal(err)
	}
	for _, w := range crowd {
		waitFor(t, fmt.Sprintf("%s has had all %d stored messages", w.user, stored+1), func() bool { return w.got.Load() == int64(stored+1) })
		if n := w.sent.Load(); n != 1 {
			t.Errorf("%s was sent away %d times", w.user, n)
		}
	}
	t.Logf("%d clients, %d messages to each, none lost", size, stored+1)
}

// A node that has too many clients gives some away, and takes others meanwhile.
func TestSomeAreSentAway(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, nil)
	for i := range 12 {
		read(t, n, fmt.Sprint("user=u", i), 0)
	}
	d, err := n.API.Drain(t.Context(), pushdapi.DrainOrder{Rate: 1000, Connections: 5})
	if err != nil || d.Of != 5 || d.Again || n.Ready() != nil {
		t.Errorf("%+v, %v, ready %v", d, err, n.Ready())
	}
	waitFor(t, "five have left", func() bool {
		d, err := n.API.Draining(t.Context())
		return err == nil && d.State == pushdapi.DrainNone && d.Connections == 7
	})
	if n.Stats().ClosedBy["drain"] != 5 {
		t.Errorf("closed: %v", n.Stats().ClosedBy)
	}
}
