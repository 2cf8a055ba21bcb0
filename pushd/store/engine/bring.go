package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/system/setaside"
)

// Brings tells whether the node has streams from when it kept them alone, which are to
// be kept by three from now on. Until they are nobody may use the store: its first
// stream of a name is the one that stays.
func (s *Store) Brings() bool { return s.Copies != "" && exists(filepath.Join(s.Dir, dirAlone)) }

func brings(peers []keeperapi.Peer) bool {
	for _, p := range peers {
		if p.Brings {
			return true
		}
	}
	return false
}

// bring migrates this node's single store to the three replicas, with its positions. It retries until ctx is done.
func (r *Replica) bring(ctx context.Context, brought func()) {
	dir := filepath.Join(r.store.Dir, dirAlone)
	began := time.Now()
	var kept string
	for told := false; ; told = true {
		err := r.bringOnce(ctx, dir)
		if err == nil {
			_ = setaside.MarkMigrated(dir) // without the mark, the copy stays until its messages have expired
			kept, err = r.store.setAside(dirAlone)
		}
		if kept != "" || err == nil { // after the move, there is nothing left to copy
			break
		}
		if !told && ctx.Err() == nil {
			r.log.Warn("engine: this node's stored messages cannot be migrated to the three-replica store yet; retrying", "err", err)
		}
		if !r.ended.wait(time.After(time.Second)) {
			return
		}
	}
	r.log.Info("this node's stored messages were migrated to three replicas; the old directory is deleted once they are in sync", "folder", kept, "took", time.Since(began).Round(time.Millisecond))
	r.transport.bringing.Store(false)
	if brought != nil {
		brought()
	}
	r.transport.wake()
}

func (r *Replica) bringOnce(ctx context.Context, dir string) error {
	from, end, err := r.private(dir)
	if err != nil {
		return err
	}
	defer end()
	to, err := nats.Connect("", nats.InProcessServer(r.server))
	if err != nil {
		return err
	}
	defer to.Close()
	old, err := jetstream.New(from)
	if err != nil {
		return err
	}
	now, err := jetstream.New(to)
	if err != nil {
		return err
	}
	if err := awaitCluster(ctx, now); err != nil {
		return err
	}
	positions := map[string]uint64{}
	streams := old.ListStreams(ctx)
	for s := range streams.Info() {
		if s.State.LastSeq > 0 { // an empty stream is created again, because a partial copy would look the same
			positions[s.Config.Name] = s.State.LastSeq
		}
	}
	if err := streams.Err(); err != nil {
		return err
	}
	for name, last := range positions {
		has, err := reaches(ctx, now, name, last)
		if err == nil && !has {
			err = carry(ctx, from, to, name)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if err := awaitCopies(ctx, now, positions); err != nil {
		return err
	}
	if err := r.compactMetadata(ctx); err != nil {
		return err
	}
	return awaitCluster(ctx, now)
}

// compactMetadata removes the restore requests from the cluster's log, by electing a new leader, which takes a
// snapshot. A node that lost its files within a minute of a restore would otherwise get the request again, wait for
// the upload, and crash at the stream's first entry (nats-server 2.15).
func (r *Replica) compactMetadata(ctx context.Context) error {
	return r.server.askSystem(ctx, server.JSApiLeaderStepDown, server.JSApiLeaderStepdownRequest{})
}

// reaches tells whether the three have a stream up to a message. One that they have only
// in part is of an attempt that was cut short, since nobody else may store anything, and
// is removed.
func reaches(ctx context.Context, js jetstream.JetStream, name string, last uint64) (bool, error) {
	s, err := js.Stream(ctx, name)
	switch {
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return false, nil
	case err != nil:
		return false, err
	case s.CachedInfo().State.LastSeq < last:
		return false, js.DeleteStream(ctx, name)
	}
	return true, nil
}

// carry copies a stream as it is.
func carry(ctx context.Context, from, to *nats.Conn, name string) error {
	chunks, err := from.SubscribeSync(nats.NewInbox())
	if err != nil {
		return err
	}
	var taken server.JSApiStreamSnapshotResponse
	if err := ask(ctx, from, fmt.Sprintf(server.JSApiStreamSnapshotT, name), server.JSApiStreamSnapshotRequest{DeliverSubject: chunks.Subject}, &taken); err != nil {
		return err
	}
	if taken.Error != nil {
		return taken.Error
	}
	taken.Config.Replicas = copies
	var give server.JSApiStreamRestoreResponse
	if err := ask(ctx, to, fmt.Sprintf(server.JSApiStreamRestoreT, name), server.JSApiStreamRestoreRequest{Config: *taken.Config, State: *taken.State}, &give); err != nil {
		return err
	}
	if give.Error != nil {
		return give.Error
	}
	for {
		wait, cancel := context.WithTimeout(ctx, askMax)
		m, err := chunks.NextMsgWithContext(wait)
		cancel()
		if err != nil {
			return err
		}
		if status := m.Header.Get("Status"); len(m.Data) == 0 && status != "" && status != "204" {
			return errors.New("cannot read the old stream: " + m.Header.Get("Description"))
		}
		answer, err := request(ctx, to, give.DeliverSubject, m.Data)
		if err != nil {
			return err
		}
		if len(m.Data) == 0 {
			var made server.JSApiStreamCreateResponse
			if err := json.Unmarshal(answer.Data, &made); err != nil || made.Error == nil {
				return err
			}
			return made.Error
		}
		if m.Reply != "" {
			if err := m.Respond(nil); err != nil {
				return err
			}
		}
	}
}

// request gives a chunk to the server that restores. That it listens may be heard of after it has said so.
func request(ctx context.Context, c *nats.Conn, subject string, chunk []byte) (*nats.Msg, error) {
	limit := askMax
	if len(chunk) == 0 {
		limit = restoreMax
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for end := time.Now().Add(askMax); ; time.Sleep(10 * time.Millisecond) {
		if m, err := c.RequestWithContext(ctx, subject, chunk); !errors.Is(err, nats.ErrNoResponders) || time.Now().After(end) {
			return m, err
		}
	}
}

// askMax bounds the wait for an answer of JetStream.
const askMax = 10 * time.Second

// restoreMax bounds the wait after the last chunk, while the server opens the whole stream.
const restoreMax = 10 * time.Minute

func ask(ctx context.Context, c *nats.Conn, subject string, question, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	text, err := json.Marshal(question)
	if err != nil {
		return err
	}
	m, err := c.RequestWithContext(ctx, subject, text)
	if err != nil {
		return err
	}
	return json.Unmarshal(m.Data, answer)
}
