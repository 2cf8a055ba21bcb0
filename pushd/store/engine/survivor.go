package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// replayMax limits the replay of a replica's Raft logs.
const replayMax = 2 * time.Minute

// ContinueAlone turns a closed replica that has every confirmed message into a single store, or gives up a growth.
// It can be repeated after an interruption.
func (s *Store) ContinueAlone(ctx context.Context) error {
	return s.interruptible(ctx, func() error { return s.continueAlone(ctx) })
}

func (s *Store) continueAlone(ctx context.Context) error {
	if s.Contents().Single {
		_, err := s.setAside(dirTogether)
		return err
	}
	if err := s.Format.FinishWipe(filepath.Join(s.Dir, dirTogether)); err != nil {
		return err
	}
	if err := s.replay(ctx); err != nil {
		return err
	}
	return s.becomeSingle()
}

// CopyStandalone copies a closed store or replica to the new directory dir, as a store with one replica. from is a
// Store.Dir, or a folder in one. The copy may lack the newest messages and would use their positions again, so it must
// not serve clients. s.Node is needed only for a replica without a Label.
func (s *Store) CopyStandalone(ctx context.Context, from, dir string, log *slog.Logger) (*Store, error) {
	for _, folder := range []string{dirAlone, dirTogether} { // the first has all messages until a growth has finished
		if (&Store{Format: s.Format, Dir: from}).holdsStore(folder) {
			from = filepath.Join(from, folder)
			break
		}
	}
	if !exists(s.Format.StreamsDir(from)) && !s.Format.HasClusterState(from) {
		return nil, fmt.Errorf("%s has no replica of the store", from)
	}
	copied := &Store{Format: s.Format, Node: s.Node, Dir: dir, Sync: time.Minute}
	if label, _ := readLabel(from); label.Node != "" { // the copy reports an unreadable file
		copied.Node = label.Node
	}
	if err := os.CopyFS(filepath.Join(dir, dirTogether), os.DirFS(from)); err != nil {
		return nil, err
	}
	if err := copied.replay(ctx); ctx.Err() != nil {
		return nil, ctx.Err()
	} else if err != nil {
		log.Warn("cannot replay the replica's Raft log, so messages that it confirmed shortly before a power failure may be missing", "err", err)
	}
	return copied, copied.becomeSingle()
}

// replay brings the streams of a closed replica up to the end of its Raft logs. Only the logs are synced before a
// message is confirmed, and a server applies their last entries only under a leader. So a server that reaches no other
// node takes the steps that NATS has for the loss of a majority, and becomes that leader.
func (s *Store) replay(ctx context.Context) error {
	dir := filepath.Join(s.Dir, dirTogether)
	converted := slices.ContainsFunc(s.Format.StreamConfigs(dir), func(c jetstream.StreamConfig) bool { return c.Replicas == 1 })
	if converted || !s.Format.HasClusterState(dir) {
		return nil
	}
	if s.Node == "" {
		return errors.New("the name of its node is unknown")
	}
	// The streams are not salvaged: the server must cut them off at a torn record, so that the log supplies it again.
	if err := s.Format.SalvageLogs(dir); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, replayMax)
	defer cancel()
	quiet := slog.New(slog.DiscardHandler) // the server complains of the missing members
	n := &natsServer{files: files{store: s, node: s.Node, log: quiet}}
	n.login = newSystemLogin(n)
	n.login.exclusive = true
	// Raft starts only once the server has a route, so it gets a companion without JetStream. Both have to listen.
	options := &server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true, NoLog: true, MaxPayload: payloadMax, Authorization: rand.Text(),
		Cluster: server.ClusterOpts{Name: clusterName(""), Host: "127.0.0.1", Port: server.RANDOM_PORT, Username: "replay", Password: rand.Text()}}
	companion, err := server.NewServer(options.Clone())
	if err != nil {
		return err
	}
	companion.Start()
	defer companion.Shutdown()
	if !awaitReady(ctx, companion) {
		return errors.New("cannot listen on 127.0.0.1")
	}
	route := routeTo(companion.ClusterAddr().String())
	route.User = url.UserPassword(options.Cluster.Username, options.Cluster.Password)
	options.ServerName, options.Routes, options.Authorization, options.CustomClientAuthentication = s.Node, []*url.URL{route}, "", n.login
	options.JetStream, options.StoreDir, options.JetStreamMaxStore = true, dir, replicaStoreMax
	n.Server, err = server.NewServer(options)
	if err != nil {
		return err
	}
	failed := make(chan error, 1)
	n.SetLoggerV2(&logger{n.files, failed, new(atomic.Bool)}, false, false, false)
	n.Start()
	select {
	case err = <-failed:
	default:
		err = n.leadAlone(ctx)
	}
	n.Shutdown()
	n.WaitForShutdown()
	return errors.Join(err, syncAll(dir))
}

// leadAlone removes all other members of the cluster, and waits until each stream has applied its whole log.
func (n *natsServer) leadAlone(ctx context.Context) error {
	if !awaitReady(ctx, n.Server) {
		return errors.New("the server did not start")
	}
	c, err := nats.Connect("", nats.InProcessServer(n.Server), nats.Token(n.login.token))
	if err != nil {
		return err
	}
	defer c.Close()
	rescued := false
	return poll(ctx, func() error {
		if !rescued {
			var response server.JSApiMetaRescueResponse
			if err := ask(ctx, c, server.JSApiMetaRescue, server.JSApiMetaRescueRequest{QuorumNeeded: 1}, &response); err != nil {
				return err
			}
			rescued = response.Error == nil
			if !rescued && !n.JetStreamIsLeader() {
				return response.Error
			}
		}
		info, err := n.report(&server.JSzOptions{Account: globalAccount, Streams: true, RaftGroups: true})
		switch {
		case err != nil:
			return err
		case !n.JetStreamIsLeader() || info.Meta == nil:
			return errors.New("the server has not become the leader")
		case len(info.Meta.Replicas) > 0:
			return errors.Join(errors.New("the other members have not been removed"), n.removeMember(info.Meta.Replicas[0].Peer))
		}
		return n.checkReplayed(info)
	})
}

func (n *natsServer) checkReplayed(info *server.JSInfo) error {
	open := 0
	for _, s := range streamsIn(info) {
		open++
		leads := n.JetStreamIsStreamLeader(globalAccount, s.Name)
		log := n.raftGroup(s.RaftGroup) // the server deletes the log of a sole member once it has applied it
		if !leads || log.Applied < log.PIndex {
			return fmt.Errorf("the stream %s has applied %d of %d entries", s.Name, log.Applied, log.PIndex)
		}
	}
	if have := len(n.store.Format.StreamConfigs(filepath.Join(n.store.Dir, dirTogether))); open < have {
		return fmt.Errorf("only %d of %d streams are open", open, have)
	}
	return nil
}
