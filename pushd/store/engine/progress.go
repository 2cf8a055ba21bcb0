package engine

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func positionSubject(node string) string { return "push.position." + hex.EncodeToString([]byte(node)) }

// answerPosition reports to other nodes the last sequence number that this replica has of a stream.
func (r *Replica) answerPosition() error {
	return r.transport.subscribe(positionSubject(r.node), func(m *nats.Msg) {
		have, _ := r.server.positions()                                  // 0 after an error
		_ = m.Respond(strconv.AppendUint(nil, have[string(m.Data)], 10)) // the other node asks again
	})
}

// positions returns the last sequence number of each stream on this node.
func (n *natsServer) positions() (map[string]uint64, error) {
	info, err := n.report(&server.JSzOptions{Account: globalAccount, Streams: true})
	if err != nil {
		return nil, err
	}
	have := map[string]uint64{}
	for _, s := range streamsIn(info) {
		have[s.Name] = s.State.LastSeq
	}
	return have, nil
}

// awaitCluster waits until the replicas have a leader. They never respond to an earlier request, so the
// timeout starts short.
func awaitCluster(ctx context.Context, js jetstream.JetStream) error {
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	var timeout time.Duration
	return poll(ctx, func() error {
		timeout += pollEvery / 2
		soon, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if _, err := js.AccountInfo(soon); err != nil {
			return fmt.Errorf("the replicas have no leader: %w", err)
		}
		return nil
	})
}

// awaitCopies waits until all replicas have the streams up to the positions.
func awaitCopies(ctx context.Context, js jetstream.JetStream, positions map[string]uint64) error {
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	return poll(ctx, func() error {
		for stream, last := range positions {
			if err := checkCopies(ctx, js, stream, last); err != nil {
				return fmt.Errorf("%s: %w", stream, err)
			}
		}
		return nil
	})
}

// checkCopies requests each follower's own position.
func checkCopies(ctx context.Context, js jetstream.JetStream, stream string, last uint64) error {
	ctx, cancel := context.WithTimeout(ctx, askMax/5)
	defer cancel()
	s, err := js.Stream(ctx, stream)
	if err != nil {
		return err
	}
	info := s.CachedInfo()
	if info.State.LastSeq < last || info.Cluster == nil || len(info.Cluster.Replicas) < copies-1 {
		return errors.New("the copy of the stream is incomplete")
	}
	for _, r := range info.Cluster.Replicas {
		reply, err := js.Conn().RequestWithContext(ctx, positionSubject(r.Name), []byte(stream))
		if err != nil {
			return fmt.Errorf("replica %s: %w", r.Name, err)
		}
		have, _ := strconv.ParseUint(string(reply.Data), 10, 64)
		if have < last || !r.Current {
			return fmt.Errorf("replica %s has not caught up yet", r.Name)
		}
	}
	return nil
}
