//go:build integration

package engine_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

// pauseAtRecovery is a log that stops the server just before it reads a stream from disk.
type pauseAtRecovery struct {
	armed          atomic.Bool
	paused, resume chan struct{}
}

func (p *pauseAtRecovery) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("Starting restore for stream")) && p.armed.Swap(false) {
		close(p.paused)
		<-p.resume
	}
	return len(line), nil
}

func TestReopeningServerDoesNotDenyItsStreams(t *testing.T) {
	t.Parallel()
	for name, copies := range map[string]int{"alone": 1, "of three": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pause := &pauseAtRecovery{paused: make(chan struct{}), resume: make(chan struct{})}
			engines := openReplicas(t, copies, t.TempDir(), slog.New(slog.NewTextHandler(pause, &slog.HandlerOptions{Level: slog.LevelDebug})))
			fill(t, engines[0], copies, 16<<20)
			var clients []jetstream.JetStream
			for _, e := range engines {
				js, err := jetstream.New(conn(t, e.Store))
				if err != nil {
					t.Fatal(err)
				}
				clients = append(clients, js)
			}
			until(t, "all replicas have the stream", func() bool { return allCurrent(t, clients[0], copies) })

			pause.armed.Store(true)
			reopened := make(chan error, 1)
			go func() { reopened <- engines[0].Reopen() }()
			select {
			case <-pause.paused:
			case err := <-reopened:
				t.Fatalf("the server did not log that it reads the stream: %v", err)
			}
			for i, js := range clients {
				for range 5 {
					if _, err := streamInfo(t, js); errors.Is(err, jetstream.ErrStreamNotFound) {
						t.Errorf("a client of server %d was told: %v", i, err)
					}
				}
			}
			close(pause.resume)
			if err := <-reopened; err != nil {
				t.Fatal(err)
			}
			for _, js := range clients {
				until(t, "the server is back", func() bool { return allCurrent(t, js, copies) })
			}
		})
	}
}

// openReplicas starts the engines of one store. Only the first engine uses dir and log.
func openReplicas(t *testing.T, copies int, dir string, log *slog.Logger) (engines []*engine.Engine) {
	var peers []keeperapi.Peer
	for _, id := range []string{"a", "b", "c"}[:copies] {
		p := keeperapi.Peer{ID: id}
		if copies > 1 {
			p.Copies = testmachine.Address(t)
		}
		peers = append(peers, p)
	}
	for i, p := range peers {
		engines = append(engines, open(t, engine.Config{Node: p.ID, Listen: "127.0.0.1:0", Secret: []byte("secret"), Log: log,
			Peers: slices.Concat(peers[:i:i], peers[i+1:]), Store: &engine.Store{Format: natsformat.Format{}, Dir: dir, Max: 1 << 30, Copies: p.Copies, Sync: time.Second}}))
		dir, log = t.TempDir(), nil
	}
	return engines
}

func streamInfo(t *testing.T, js jetstream.JetStream) (*jetstream.StreamInfo, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	s, err := js.Stream(ctx, "S")
	if err != nil {
		return nil, err
	}
	return s.CachedInfo(), nil
}

// allCurrent reports whether every replica has the messages that fill has stored.
func allCurrent(t *testing.T, js jetstream.JetStream, copies int) bool {
	info, err := streamInfo(t, js)
	if err != nil || info.State.Msgs < filled {
		return false
	}
	return copies == 1 || info.Cluster != nil && len(info.Cluster.Replicas) == copies-1 &&
		!slices.ContainsFunc(info.Cluster.Replicas, func(r *jetstream.PeerInfo) bool { return !r.Current || r.Offline })
}
