//go:build integration

package filestore

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newServer(t *testing.T, o *server.Options) *server.Server {
	t.Helper()
	o.ServerName, o.JetStream, o.NoSigs, o.NoLog = "n", true, true, true
	s, err := server.NewServer(o)
	must(t, err)
	t.Cleanup(func() { stop(s) })
	return s
}

func start(t *testing.T, dir string) *server.Server {
	t.Helper()
	s := newServer(t, &server.Options{StoreDir: dir, DontListen: true})
	s.Start()
	return s
}

func stop(s *server.Server) {
	s.Shutdown()
	s.WaitForShutdown()
}

// fill writes several blocks to the stream S. Its limit displaces some messages, and others are deleted.
func fill(t *testing.T, s *server.Server, seed uint64) {
	t.Helper()
	conn, err := nats.Connect("", nats.InProcessServer(s))
	must(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	must(t, err)
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, MaxBytes: 64 << 20, MaxMsgsPerSubject: 4, FirstSeq: 1000})
	must(t, err)
	random := rand.New(rand.NewPCG(seed, 0))
	for range 200 {
		ack, err := js.Publish(t.Context(), fmt.Sprint("s.", random.IntN(40)), make([]byte, 100<<10))
		must(t, err)
		if random.IntN(10) == 0 {
			must(t, stream.DeleteMsg(t.Context(), ack.Sequence))
		}
	}
}

func folderIn(dir string) string { return filepath.Join(dir, "jetstream", "$G", "streams", "S") }

func TestIndexWritesWhatTheServerWould(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		ours, servers := t.TempDir(), t.TempDir()
		s := start(t, ours)
		fill(t, s, seed)
		stop(s)
		index := func(dir string) string { return filepath.Join(folderIn(dir), "msgs", "index.db") }
		must(t, os.Remove(index(ours)))
		must(t, os.CopyFS(servers, os.DirFS(ours)))

		must(t, Index(folderIn(ours), false))
		stop(start(t, servers))

		got, err := os.ReadFile(index(ours))
		must(t, err)
		want, err := os.ReadFile(index(servers))
		must(t, err)
		if !bytes.Equal(got, want) {
			t.Errorf("seed %d: the index differs from the server's:\n%x\n%x", seed, got, want)
		}
	}
}

func TestIndexReportsAMissingStream(t *testing.T) {
	if err := Index(t.TempDir(), false); !os.IsNotExist(err) {
		t.Errorf("got %v", err)
	}
}

func TestLimitCachesFollowsTheBudget(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir())
	fill(t, s, 0)
	f := func(budget uint64, want ...time.Duration) {
		t.Helper()
		must(t, LimitCaches(s, budget))
		var got []time.Duration
		_, blocks := blocksOf(fileStores(s)[0])
		for _, block := range blocks {
			withLock(mutexOf(block), func() { got = append(got, time.Duration(field(block, "fexp").Int())) })
		}
		if !slices.Equal(got, want) {
			t.Errorf("with %d bytes, the indexes last %v, want %v", budget, got, want)
		}
	}
	const usual = 2 * time.Minute
	f(8<<20, cacheTime, cacheTime, usual) // the indexes fit, but the blocks do not
	f(math.MaxInt64, usual, usual, usual)
	f(1000, cacheTime, cacheTime, usual)
	f(64<<20, usual, usual, usual)
	must(t, s.DisableJetStream())
	must(t, LimitCaches(s, 0))
}

// noticeLogger passes the server's notices on.
type noticeLogger func(format string)

func (l noticeLogger) Noticef(format string, _ ...any) { l(format) }
func (noticeLogger) Warnf(string, ...any)              {}
func (noticeLogger) Fatalf(string, ...any)             {}
func (noticeLogger) Errorf(string, ...any)             {}
func (noticeLogger) Debugf(string, ...any)             {}
func (noticeLogger) Tracef(string, ...any)             {}

func TestStreamsAreOpenBeforeTheReplay(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := start(t, dir)
	fill(t, s, 0)
	stop(s)

	silent, err := net.Listen("tcp", "127.0.0.1:0") // a replica does not start without a route
	must(t, err)
	defer silent.Close()
	s = newServer(t, &server.Options{StoreDir: dir, Host: "127.0.0.1", Port: server.RANDOM_PORT,
		Cluster: server.ClusterOpts{Name: "c", Host: "127.0.0.1", Port: server.RANDOM_PORT}, Routes: []*url.URL{{Scheme: "nats", Host: silent.Addr().String()}}})
	open := 0
	s.SetLogger(noticeLogger(func(format string) {
		if format == BeforeReplay {
			open = len(fileStores(s))
		}
	}), false, false)
	s.Start()
	if open != 1 {
		t.Errorf("%d streams were open at the notice %q", open, BeforeReplay)
	}
}
