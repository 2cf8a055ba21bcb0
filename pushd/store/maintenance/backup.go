package maintenance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/cleaner"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/reminder"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// sideStreams are the streams beside the messages, in the order in which a backup reads them. A
// record refers only to data that was written before it, and that data is in a later stream: a job's
// progress to its messages, a follow to its first acknowledgement, an acknowledgement to a message.
var sideStreams = []struct {
	name, prefix string
	kind         storebackup.Kind
}{
	{streams.Jobs, streams.JobPrefix, storebackup.Job},
	{streams.Follows, streams.FollowsPrefix, storebackup.Follows},
	{streams.Acks, streams.AckPrefix, storebackup.Ack},
}

// Backup writes the whole store to w while it stays in use. The backup has all that was stored
// before the call. It fails with a *streams.PausedError while the store is paused, and with engine.ErrDamaged if a
// record may be missing.
func (op *Operator) Backup(ctx context.Context, w io.Writer) error {
	before, err := op.client.LeaderInfo(ctx, streams.Messages)
	if err != nil {
		return err
	}
	if err := streams.PauseOf(before); err != nil {
		return err
	}
	if err := op.checkReads(ctx); err != nil { // while an error can still reach the caller
		return err
	}
	h := storebackup.Header{Created: time.Now().UTC(), Node: op.config.Node, Records: before.State.Msgs, TicketKeys: streams.TicketKeys(before),
		Edits: op.config.Deletions.HasEdits()}
	for _, s := range sideStreams {
		info, err := op.client.LeaderInfo(ctx, s.name)
		if err != nil {
			return err
		}
		h.Records += info.State.Msgs
	}
	out, err := storebackup.NewWriter(w, h)
	for _, s := range sideStreams {
		if err == nil {
			err = op.scanSide(ctx, s.name, s.prefix, func(name string, data []byte) error {
				if s.name == streams.Jobs && reminder.OwnsKey(name) {
					return nil // see noteReminder
				}
				if s.name == streams.Follows && op.endsErasedFollows(name, data) {
					return nil
				}
				return out.Write(&storebackup.Record{Kind: s.kind, Name: name, Data: data})
			})
		}
	}
	if err != nil {
		return err
	}
	omitted, err := op.surplusOf(ctx, before)
	if err != nil {
		return err
	}
	write := func(m *storebackup.Record) error {
		stored := store.Message{Group: m.Kind == storebackup.GroupMessage, To: []byte(m.Name), Time: m.Time / 1e6, Data: m.Data}
		// A restore gives every client a gap, so the backup needs no deleted frames.
		if omitted.Has(m.Seq) || store.KindOf(m.Data) == store.KindDeleted || op.config.Deletions.Hides(&stored) {
			return nil
		}
		return out.Write(m)
	}
	// The second round reads the messages that have pushed older ones out during the first.
	for round, after := 0, uint64(0); ; round++ {
		now, err := op.client.LeaderInfo(ctx, streams.Messages)
		switch {
		case err != nil:
			return err
		case streams.PauseOf(now) != nil || streams.RestoredOf(now) != streams.RestoredOf(before) || now.Config.FirstSeq != before.Config.FirstSeq:
			return errors.New("the store was paused or replaced during the backup")
		case round == 2:
			if err := op.checkReads(ctx); err != nil {
				return err
			}
			return out.Close()
		}
		if err := op.scanMessages(ctx, after, now.State.LastSeq, write); err != nil {
			return err
		}
		after = now.State.LastSeq
	}
}

// checkReads fails if a read of a stream may have skipped a damaged record. Only embedded servers can tell.
func (op *Operator) checkReads(ctx context.Context) error {
	if op.client.External {
		return nil
	}
	for _, stream := range []string{streams.Messages, streams.Acks, streams.Follows, streams.Jobs} {
		info, err := op.client.LeaderInfo(ctx, stream)
		if err != nil {
			return err
		}
		if node, err := engine.CheckReads(ctx, op.client.Conn, info); err != nil {
			return fmt.Errorf("a backup could lack records of %s on node %s: %w", stream, node, err)
		}
	}
	return nil
}

// surplusOf returns the messages beyond inbox.messages_max that a log with this state may still have.
func (op *Operator) surplusOf(ctx context.Context, info *jetstream.StreamInfo) (surplus.List, error) {
	limit := provision.CountLimitOf(info)
	if !limit.ByNodes {
		return nil, nil
	}
	if op.config.Copy != nil && streams.PauseOf(info) == nil {
		if found, err := op.config.Copy.Surplus(ctx, info, limit.Rule(), info.State.LastSeq, false); err == nil {
			return found, nil
		}
	}
	return cleaner.ScanSurplus(ctx, op.client, op.config.Deletions, info, limit.Rule(), info.State.LastSeq)
}

// scanSide calls each with the records of a side stream and their users or keys.
func (op *Operator) scanSide(ctx context.Context, stream, prefix string, each func(name string, data []byte) error) error {
	return op.client.Scan(ctx, streams.Range{Stream: stream, Upto: streams.Unlimited}, func(s *streams.Record) error {
		token := strings.TrimPrefix(s.Subject, prefix)
		if stream == streams.Jobs && token != streams.Blank {
			return each(token, s.Data)
		}
		if name, ok := streams.ReadName(nil, token); ok {
			return each(string(name), s.Data)
		}
		return nil
	})
}

// scanMessages calls each with the messages between two positions, without the blanks.
func (op *Operator) scanMessages(ctx context.Context, after, upto uint64, each func(*storebackup.Record) error) error {
	var m store.Message
	return op.client.Scan(ctx, streams.Range{Stream: streams.Messages, After: after, Upto: upto}, func(s *streams.Record) error {
		if !streams.ReadMessage(&m, s.Subject, s.Header, s.Data) {
			return nil
		}
		r := storebackup.Record{Kind: storebackup.UserMessage, Seq: s.Seq, Time: s.Time.UnixNano(), Until: m.Until, Name: string(m.To), Data: m.Data}
		if m.Group {
			r.Kind = storebackup.GroupMessage
		}
		r.ID = store.Hash(strconv.AppendInt(strconv.AppendUint(nil, r.Seq, 10), r.Time, 10))
		if was, ok := streams.OriginOf(s.Header); ok {
			r.ID, r.Time = was.ID, was.Time
		}
		return each(&r)
	})
}
