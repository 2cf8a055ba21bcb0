package inbox

import (
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// sideStreams are the streams beside the messages, in the order in which a backup reads them. A
// record refers only to data that was written before it, and that data is in a later stream: a job's
// progress to its messages, a follow to its first acknowledgement, an acknowledgement to a message.
var sideStreams = []struct {
	name, prefix string
	kind         storebackup.Kind
}{
	{streamJobs, subjectJob, storebackup.Job},
	{streamFollows, subjectFollows, storebackup.Follows},
	{streamFloors, subjectFloor, storebackup.Ack},
}

// Backup writes the whole store to w while it stays in use. The backup has all that was stored
// before the call. It fails with a *PausedError while the store is paused.
func (b *Inbox) Backup(ctx context.Context, w io.Writer) error {
	before, err := b.leaderInfo(ctx, streamMessages)
	if err != nil {
		return err
	}
	if err := pauseOf(before); err != nil {
		return err
	}
	h := storebackup.Header{Created: time.Now().UTC(), Node: b.Node, Records: before.State.Msgs}
	for _, s := range sideStreams {
		info, err := b.leaderInfo(ctx, s.name)
		if err != nil {
			return err
		}
		h.Records += info.State.Msgs
	}
	out, err := storebackup.NewWriter(w, h)
	for _, s := range sideStreams {
		if err == nil {
			err = b.scanSide(ctx, s.name, s.prefix, func(name string, data []byte) error {
				if s.name == streamJobs && (strings.HasPrefix(name, keyReminder) || name == store.ReminderLease) {
					return nil // see noteReminder
				}
				return out.Write(&storebackup.Record{Kind: s.kind, Name: name, Data: data})
			})
		}
	}
	if err != nil {
		return err
	}
	// The second round reads the messages that have pushed older ones out during the first.
	for round, after := 0, uint64(0); ; round++ {
		now, err := b.leaderInfo(ctx, streamMessages)
		switch {
		case err != nil:
			return err
		case pauseOf(now) != nil || restoredOf(now) != restoredOf(before) || now.Config.FirstSeq != before.Config.FirstSeq:
			return errors.New("the store was paused or replaced during the backup")
		case round == 2:
			return out.Close()
		}
		if err := b.scanMessages(ctx, after, now.State.LastSeq, out.Write); err != nil {
			return err
		}
		after = now.State.LastSeq
	}
}

// scanSide calls each with the records of a side stream and their users or keys.
func (b *Inbox) scanSide(ctx context.Context, stream, prefix string, each func(name string, data []byte) error) error {
	return b.scanAll(ctx, stream, func(s *scanned) error {
		token := strings.TrimPrefix(s.subject, prefix)
		if stream == streamJobs && token != blank {
			return each(token, s.data)
		}
		if name, ok := readName(nil, token); ok {
			return each(string(name), s.data)
		}
		return nil
	})
}

// scanMessages calls each with the messages between two positions, without the blanks.
func (b *Inbox) scanMessages(ctx context.Context, after, upto uint64, each func(*storebackup.Record) error) error {
	var m store.Message
	return b.scan(ctx, streamMessages, after, upto, func(s *scanned) error {
		if !readMessage(&m, s.subject, s.header, s.data) {
			return nil
		}
		r := storebackup.Record{Kind: storebackup.UserMessage, Seq: s.seq, Time: s.time.UnixNano(), Until: m.Until, Name: string(m.To), Data: m.Data}
		if m.Group {
			r.Kind = storebackup.GroupMessage
		}
		r.ID = store.Hash(strconv.AppendInt(strconv.AppendUint(nil, r.Seq, 10), r.Time, 10))
		if was, ok := originOf(s.header); ok {
			r.ID, r.Time = was.id, was.time
		}
		return each(&r)
	})
}
