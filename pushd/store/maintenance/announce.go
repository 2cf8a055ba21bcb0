package maintenance

import (
	"context"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// framesTogether limits the deleted frames that wait for the store at the same time.
const framesTogether = 256

// Announce reads the whole shard, and stores a deleted frame for each deleted message that has none. Only such a pass
// finds the messages of an erased author, or the names with a prefix. A sweep does the same before it deletes them.
func (op *Operator) Announce(ctx context.Context) error {
	op.sweeping.Lock() // or both would store the same frames
	defer op.sweeping.Unlock()
	info, err := op.client.LeaderInfo(ctx, streams.Messages)
	if err != nil {
		return err
	}
	owed := owedFrames{}
	var m store.Message
	err = op.client.Scan(ctx, streams.Range{Stream: streams.Messages, Upto: info.State.LastSeq}, func(r *streams.Record) error {
		if streams.ReadMessage(&m, r.Subject, r.Header, r.Data) {
			m.Seq, m.Time = r.Seq, streams.FirstStored(r.Header, r.Time).UnixMilli()
			owed.note(op.config.Deletions, &m)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return op.storeFrames(ctx, owed)
}

// owedFrames maps each missing frame, without its Upto, to that time.
type owedFrames map[store.Deleted]int64

// note takes the next record of the log.
func (o owedFrames) note(record deletion.Record, m *store.Message) {
	deletedAt := record.DeletedAt(m)
	if deletedAt == 0 {
		if len(o) > 0 && store.KindOf(m.Data) == store.KindDeleted {
			o.settle(store.ParseDeleted(m.Data))
		}
		return
	}
	identity, _ := deletion.IdentityOf(m)
	frame := deletion.FrameOf(m)
	switch cleared := record.Cleared(m.Group, m.To); {
	case !m.Group && identity.Time <= record.ErasedAt(string(m.To)): // the frame would keep the user's name
	case identity.Time <= cleared:
		frame = store.DeletedOf(m.Group, string(m.To))
		frame.All = true
		o[frame] = cleared
	default:
		o[frame] = max(o[frame], deletedAt)
	}
}

func (o owedFrames) settle(stored store.Deleted) {
	upto := stored.Upto
	stored.Upto = 0
	if o[stored] <= upto {
		delete(o, stored)
	}
}

func (op *Operator) storeFrames(ctx context.Context, owed owedFrames) error {
	for frames := range slices.Chunk(slices.Collect(maps.Keys(owed)), framesTogether) {
		var writes []*store.Write
		for _, frame := range frames {
			frame.Upto = owed[frame]
			if op.config.Belongs(frame.User + frame.Group) { // a move leaves a copy behind
				writes = append(writes, frame.Write())
			}
		}
		soon, cancel := context.WithTimeout(ctx, 2*op.client.Knobs.Timeout.Get())
		_, err := store.WriteAll(soon, op.config.Write, writes...)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}
