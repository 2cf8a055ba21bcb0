//go:build integration

package engine_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

const patience = time.Minute

func open(t *testing.T, cfg engine.Config) *engine.Engine {
	t.Helper()
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	e, err := engine.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { end(t, e) })
	return e
}

func end(t *testing.T, e *engine.Engine) {
	t.Helper()
	if err := e.Close(context.Background()); err != nil { // the test's own is over when it cleans up
		t.Error(err)
	}
}

// node opens an engine as a fleet has it, and tells others of it.
func node(t *testing.T, name, listen string) (*engine.Engine, keeperapi.Peer) {
	t.Helper()
	e := open(t, engine.Config{Node: name, Listen: listen, Secret: []byte("secret")})
	return e, keeperapi.Peer{ID: name, Address: e.Addr()}
}

// conn returns what one of the methods of an engine has, connected.
func conn(t *testing.T, get func() (*nats.Conn, error)) *nats.Conn {
	t.Helper()
	c, err := get()
	if err != nil {
		t.Fatal(err)
	}
	changed := c.StatusChanged(nats.CONNECTED)
	for end := time.After(patience); !c.IsConnected(); {
		select {
		case <-changed:
		case <-end:
			t.Fatalf("%s: %v", c.Status(), c.LastError())
		}
	}
	return c
}

func to(e *engine.Engine, p keeperapi.Peer) func() (*nats.Conn, error) {
	return func() (*nats.Conn, error) { return e.Dial(p) }
}

// hears returns a function that publishes on a connection and waits until b hears it.
func hears(t *testing.T, b *nats.Conn) func(from *nats.Conn) {
	t.Helper()
	s, err := b.SubscribeSync("push.n.b")
	if err == nil {
		err = b.Flush()
	}
	if err != nil {
		t.Fatal(err)
	}
	return func(from *nats.Conn) {
		t.Helper()
		if err := from.Publish("push.n.b", []byte("hello")); err != nil {
			t.Fatal(err)
		}
		if m, err := s.NextMsg(patience); err != nil || string(m.Data) != "hello" {
			t.Fatalf("%v, %v", m, err)
		}
	}
}

func TestNodesReachEachOther(t *testing.T) {
	a, _ := node(t, "a", "127.0.0.1:0")
	b, atB := node(t, "b", "127.0.0.1:0")
	f := hears(t, conn(t, b.Local))
	f(conn(t, b.Local))
	f(conn(t, to(a, atB)))
}

func TestDialDoesNotWaitForThePeer(t *testing.T) {
	hold, err := net.Listen("tcp", "127.0.0.1:0") // and answers nobody
	if err != nil {
		t.Fatal(err)
	}
	a, _ := node(t, "a", "127.0.0.1:0")
	c, err := a.Dial(keeperapi.Peer{ID: "b", Address: hold.Addr().String()})
	if err != nil || c.IsConnected() {
		t.Fatal(c.Status(), err)
	}
	if err := c.Publish("push.n.b", nil); err == nil {
		t.Error("what cannot be sent is kept")
	}
	hold.Close()
	b, _ := node(t, "b", hold.Addr().String())
	f := hears(t, conn(t, b.Local))
	f(conn(t, func() (*nats.Conn, error) { return c, nil }))
}

// lines takes the first line of a log.
type lines chan string

func (l lines) Write(p []byte) (int, error) {
	select {
	case l <- string(p):
	default:
	}
	return len(p), nil
}

func TestStrangersAreNotTaken(t *testing.T) {
	_, p := node(t, "b", "127.0.0.1:0")
	log := make(lines, 1)
	stranger, err := engine.Open(engine.Config{Node: "x", Listen: "127.0.0.1:0", Secret: []byte("another"), Log: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	if err != nil {
		t.Fatal(err)
	}
	defer end(t, stranger)
	if _, err := stranger.Dial(p); err != nil {
		t.Fatal(err)
	}
	select {
	case line := <-log:
		if !strings.Contains(line, "different fleet secret") {
			t.Errorf("a node with another secret is told %s", line)
		}
	case <-time.After(patience):
		t.Fatal("the stranger is told nothing")
	}
	for what, dial := range map[string]func() (net.Conn, error){
		"without a certificate": func() (net.Conn, error) {
			return tls.Dial("tcp", p.Address, &tls.Config{InsecureSkipVerify: true})
		},
		"without TLS": func() (net.Conn, error) { return net.Dial("tcp", p.Address) },
	} {
		c, err := dial()
		if err != nil {
			continue
		}
		_, _ = io.WriteString(c, "CONNECT {}\r\nPING\r\n")
		if got, _ := io.ReadAll(c); len(got) > 0 && !strings.HasPrefix(string(got), "\x15\x03") { // an alert of TLS
			t.Errorf("a client %s is told %q", what, got)
		}
		c.Close()
	}
}

func TestTakenPortIsRefused(t *testing.T) {
	_, a := node(t, "a", "127.0.0.1:0")
	if b, err := engine.Open(engine.Config{Node: "b", Listen: a.Address, Secret: []byte("secret"), Log: slog.New(slog.DiscardHandler)}); err == nil {
		t.Errorf("the second node listens on %s", b.Addr())
		end(t, b)
	}
}

// TestElsewhere is a fleet whose messages go through a NATS of its own.
func TestElsewhere(t *testing.T) {
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.Shutdown()
	if !s.ReadyForConnections(patience) {
		t.Fatal("not ready")
	}
	a := open(t, engine.Config{Node: "a", URL: s.ClientURL()})
	b := open(t, engine.Config{Node: "b", URL: s.ClientURL()})
	hears(t, conn(t, b.Local))(conn(t, to(a, keeperapi.Peer{ID: "b"})))
	if _, err := a.Store(); !errors.Is(err, engine.ErrNoStore) {
		t.Errorf("nobody keeps messages there: %v", err)
	}
	a.SetPeers([]keeperapi.Peer{{ID: "b", Address: keeperapi.PeerElsewhere, Inbox: 3}})
	if conn(t, a.Store); a.Copies() != 3 {
		t.Errorf("%d copies", a.Copies())
	}
}

func TestStore(t *testing.T) {
	cfg := engine.Config{Node: "a", Listen: "127.0.0.1:0", Secret: []byte("secret"), Store: &engine.Store{Format: natsformat.Format{}, Dir: t.TempDir(), Max: 1 << 30, Sync: time.Second}}
	a := open(t, cfg)
	stream := func(e *engine.Engine) jetstream.Stream {
		t.Helper()
		js, err := jetstream.New(conn(t, e.Store))
		if err != nil {
			t.Fatal(err)
		}
		s, err := js.CreateOrUpdateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.Publish(t.Context(), "s", nil); err != nil {
			t.Fatal(err)
		}
		return s
	}
	stream(a)
	end(t, a)
	a = open(t, cfg)

	b, _ := node(t, "b", "127.0.0.1:0")
	if _, err := b.Store(); !errors.Is(err, engine.ErrNoStore) {
		t.Errorf("without a store: %v", err)
	}
	_, changed := b.Peers()
	b.SetPeers([]keeperapi.Peer{{ID: "a", Address: a.Addr(), Inbox: 1}})
	<-changed
	if i, err := stream(b).Info(t.Context()); err != nil || i.State.Msgs != 2 {
		t.Errorf("%+v, %v: one message of before the restart and one of now are wanted", i, err)
	}
	if b.Together(conn(t, b.Store)) {
		t.Error("one is taken for three")
	}
}

func TestCloseEndsConnections(t *testing.T) {
	e := open(t, engine.Config{Node: "a"})
	c := conn(t, e.Local)
	end(t, e)
	if !c.IsClosed() {
		t.Error("a connection is left")
	}
	if _, err := e.Local(); err == nil {
		t.Error("a closed engine connects")
	}
}

func TestStoreOfThreeIsNotThatOfOne(t *testing.T) {
	s := engine.Store{Format: natsformat.Format{}, Dir: t.TempDir()}
	if err := os.Mkdir(filepath.Join(s.Dir, "together"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := s.Check(); err == nil || !strings.Contains(err.Error(), "--inbox 3") {
		t.Error(err)
	}
}

// TestThreeKeepCopies of each message, and two of them are enough.
func TestThreeKeepCopies(t *testing.T) {
	var all []keeperapi.Peer
	for _, name := range []string{"a", "b", "c"} {
		all = append(all, keeperapi.Peer{ID: name, Inbox: 3, Copies: testmachine.Address(t)})
	}
	dirs := map[string]string{}
	start := func(i int) *engine.Engine {
		p := &all[i]
		if dirs[p.ID] == "" {
			dirs[p.ID] = t.TempDir()
		}
		e := open(t, engine.Config{Node: p.ID, Listen: "127.0.0.1:0", Secret: []byte("secret"), Peers: slices.Concat(all[:i:i], all[i+1:]),
			Store: &engine.Store{Format: natsformat.Format{}, Dir: dirs[p.ID], Copies: p.Copies, Sync: time.Second}})
		p.Address = e.Addr()
		return e
	}
	dirs["a"] = t.TempDir()
	alone := open(t, engine.Config{Node: "a", Store: &engine.Store{Format: natsformat.Format{}, Dir: dirs["a"]}})
	kept, err := jetstream.New(conn(t, alone.Store))
	if err != nil {
		t.Fatal(err)
	}
	s, err := kept.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		if _, err := kept.Publish(t.Context(), "s", []byte{'0' + byte(i)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.DeleteMsg(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	end(t, alone)
	all[0].Brings = true
	periodicSnapshot := time.Now().Add(time.Minute) // at the earliest
	engines := []*engine.Engine{start(0), start(1), start(2)}
	for i, e := range engines {
		if _, err := e.Store(); !errors.Is(err, engine.ErrNoStore) {
			t.Errorf("before the old messages are there, %d has a store: %v", i, err)
		}
	}
	for {
		_, changed := engines[0].Peers()
		if c, err := engines[0].Store(); err == nil {
			c.Close()
			break
		}
		select {
		case <-changed:
		case <-time.After(patience):
			t.Fatal("the old messages are not brought")
		}
	}
	all[0].Brings = false
	for _, e := range engines {
		e.HoldStore(false)
	}
	other, _ := node(t, "d", "127.0.0.1:0")
	other.SetPeers(all)
	if n := other.Copies(); n != 3 {
		t.Errorf("%d copies", n)
	}
	if !other.Together(conn(t, other.Store)) {
		t.Error("three are taken for one")
	}
	js, err := jetstream.New(conn(t, other.Store))
	if err != nil {
		t.Fatal(err)
	}
	eventually := func(what string, f func() error) {
		t.Helper()
		var err error
		for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			if err = f(); err == nil {
				return
			}
		}
		t.Fatalf("%s: %v", what, err)
	}
	eventually("the old messages are where they were", func() error {
		s, err := js.Stream(t.Context(), "S")
		if err != nil {
			return err
		}
		m, err := s.GetMsg(t.Context(), 3)
		if err == nil && (string(m.Data) != "2" || s.CachedInfo().State.Msgs != 2 || s.CachedInfo().Config.Replicas != 3) {
			t.Errorf("%q, %+v", m.Data, s.CachedInfo())
		}
		return err
	})
	eventually("the request to restore the stream has left the cluster's log", func() error {
		s, err := js.Stream(t.Context(), "S")
		if err != nil {
			return err
		}
		for _, e := range engines {
			if at := e.LeaderSnapshot(); at.After(s.CachedInfo().Created) && at.Before(periodicSnapshot) {
				return nil
			}
		}
		return errors.New("the leader has taken no snapshot")
	})
	eventually("a stream is made", func() error {
		_, err := js.CreateOrUpdateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxBytes: 1 << 20, Replicas: 3})
		return err
	})
	publish := func() error { _, err := js.Publish(t.Context(), "s", nil); return err }
	eventually("a message is stored", publish)
	end(t, engines[0])
	eventually("a message is stored by two", publish)
	engines[0] = start(0)
	eventually("all have all", func() error {
		s, err := js.Stream(t.Context(), "S")
		if err != nil {
			return err
		}
		info, err := s.Info(t.Context())
		if err != nil {
			return err
		}
		for _, r := range info.Cluster.Replicas {
			if !r.Current {
				return fmt.Errorf("%s is %d behind", r.Name, r.Lag)
			}
		}
		return nil
	})
}

func TestNodesThatWantOnePortAtOnce(t *testing.T) {
	gone, at := node(t, "gone", "127.0.74.6:0")
	end(t, gone)
	var all sync.WaitGroup
	var opened atomic.Int64
	defer func() {
		if opened.Load() != 1 {
			t.Errorf("%d engines have the port", opened.Load())
		}
	}()
	for i := range 8 {
		all.Go(func() {
			e, err := engine.Open(engine.Config{Node: fmt.Sprint("n", i), Listen: at.Address, Secret: []byte("secret"), Log: slog.New(slog.DiscardHandler)})
			if err == nil {
				opened.Add(1)
				t.Cleanup(func() { end(t, e) })
			} else if !errors.Is(err, engine.ErrPortTaken) {
				t.Error(err)
			}
		})
	}
	all.Wait()
	testwait.For(30*time.Second).Until(t, "nothing polls the servers that failed", func() bool {
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
		return !strings.Contains(stacks.String(), "ReadyForConnections")
	})
}
