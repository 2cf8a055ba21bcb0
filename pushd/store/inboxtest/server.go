// Package inboxtest runs stores and nodes for the tests of the packages in pushd/store.
package inboxtest

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Server is a store on loopback. It can be stopped and started again, and its fields may be changed in between.
type Server struct {
	Dir       string
	DiskBytes int64
	Since     time.Time // inbox.Config.Since of the nodes that are opened

	t      testing.TB
	at     string
	e      *engine.Engine
	client *engine.Engine
}

const secret = "of the test"

// NewServer starts a store with one replica, which ends with the test.
func NewServer(t testing.TB) *Server {
	s := &Server{t: t, Dir: t.TempDir(), at: "127.0.0.1:0", DiskBytes: 8 << 30}
	s.client = s.open(engine.Config{Node: "client"})
	s.Start()
	t.Cleanup(func() {
		s.close(s.client)
		s.Stop()
	})
	return s
}

// NewReplicas starts a store with a replica for each disk size. The server's clients connect to the first replica.
func NewReplicas(t testing.TB, disks ...int64) (s *Server, replicas []*engine.Engine, dirs []string) {
	s = &Server{t: t}
	s.client = s.open(engine.Config{Node: "client"})
	var peers []keeperapi.Peer
	for _, id := range []string{"a", "b", "c"} {
		peers = append(peers, keeperapi.Peer{ID: id, Inbox: 3, Copies: testmachine.Address(t)})
	}
	for i, p := range peers {
		dirs = append(dirs, t.TempDir())
		e := s.open(engine.Config{Node: p.ID, Listen: "127.0.0.1:0", Peers: slices.Concat(peers[:i:i], peers[i+1:]),
			Store: &engine.Store{Format: natsformat.Format{}, Dir: dirs[i], Max: disks[i], Copies: p.Copies, Sync: time.Second}})
		t.Cleanup(func() { s.close(e) })
		replicas = append(replicas, e)
	}
	t.Cleanup(func() { s.close(s.client) })
	s.at = replicas[0].Addr()
	return s, replicas, dirs
}

// ConnectTo makes the server's later clients connect to another replica.
func (s *Server) ConnectTo(replica *engine.Engine) { s.at = replica.Addr() }

func (s *Server) open(c engine.Config) *engine.Engine {
	s.t.Helper()
	c.Log = slog.New(slog.DiscardHandler)
	c.Secret = []byte(secret)
	e, err := engine.Open(c)
	if err != nil {
		s.t.Fatal(err)
	}
	return e
}

func (s *Server) close(e *engine.Engine) {
	if err := e.Close(context.Background()); err != nil {
		s.t.Error(err)
	}
}

// Start starts the server on its previous address.
func (s *Server) Start() {
	s.t.Helper()
	s.e = s.open(engine.Config{Node: "store", Listen: s.at, Store: &engine.Store{Format: natsformat.Format{}, Dir: s.Dir,
		Blanks: map[string]int{streams.GroupPrefix + streams.Blank: 1000}, Max: s.DiskBytes, Sync: time.Second}})
	s.at = s.e.Addr()
}

// Stop stops the server.
func (s *Server) Stop() { s.close(s.e) }

// Connect returns a new connection to the server.
func (s *Server) Connect() *nats.Conn {
	s.t.Helper()
	nc, err := s.client.Dial(keeperapi.Peer{Address: s.at})
	if err != nil {
		s.t.Fatal(err)
	}
	return nc
}
