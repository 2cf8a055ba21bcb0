package replay

import (
	"errors"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Encode calls put with a record for each message, and then with the record of the buffer. epoch is that of the request.
func (s *Snapshot) Encode(epoch string, put func(handover.Kind, handover.Enc)) {
	now := s.pool.config.Clock()
	names := make([]uint64, len(s.entries))
	ids := make([]uint64, len(s.entries))
	name := uint64(0)
	for i, entry := range s.entries {
		ids[i] = entry.id
		if entry.msg == 0 {
			continue
		}
		name++
		names[i] = name
		record := s.pool.config.Messages.Describe(name, entry.msg)
		record.Clock = now
		var e handover.Enc
		record.Append(&e)
		put(handover.KindMessage, e)
	}
	saved := snapshotRecord{
		user:      s.User,
		pos:       s.pos,
		idleAt:    s.absence.since,
		messages:  names,
		ids:       ids,
		earlier:   s.earlier,
		epoch:     epoch,
		clock:     now,
		sentAt:    []uint64{uint64(s.absence.sentAt) + 1},
		connected: !s.absence.closed,
		held:      s.held,
	}
	var e handover.Enc
	saved.Append(&e)
	put(handover.KindRing, e)
}

// Decoder reads the records of Snapshot.Encode. It belongs to one goroutine.
type Decoder struct {
	pool     *Pool
	messages map[uint64]slab.Ref // by name
	lastName uint64
}

// NewDecoder returns a decoder, which the caller must close.
func (p *Pool) NewDecoder() *Decoder { return &Decoder{pool: p, messages: map[uint64]slab.Ref{}} }

// Close releases the messages that no snapshot has taken.
func (d *Decoder) Close() {
	for _, msg := range d.messages {
		d.pool.config.Messages.Release(msg)
	}
	clear(d.messages)
}

var errSnapshot = errors.New("invalid replay buffer: it is too long, or the numbers of IDs and messages differ")

// Take reads one record, and returns the snapshot after the last. A message that failed to decode becomes a hole.
func (d *Decoder) Take(kind handover.Kind, data []byte) (*Snapshot, error) {
	if kind == handover.KindMessage {
		return nil, d.takeMessage(data)
	}
	return d.takeBuffer(data)
}

func (d *Decoder) offsetFrom(clock uint32) clockOffset {
	return clockOffset(d.pool.config.Clock() - clock)
}

// clockOffset is this node's clock minus the writer's clock.
type clockOffset uint32

// convert keeps 0, which means never.
func (o clockOffset) convert(at uint32) uint32 {
	if at == 0 {
		return 0
	}
	return max(1, at+uint32(o))
}

func (d *Decoder) takeMessage(data []byte) error {
	var record slab.Record
	if err := record.Decode(data); err != nil {
		return err
	}
	msg, err := d.pool.config.Messages.Restore(&record)
	if err != nil {
		return err
	}
	name, offset := record.Name, d.offsetFrom(record.Clock)
	meta := d.pool.config.Messages.Meta(msg)
	meta.At += int64(int32(offset)) * 1e6
	meta.Deadline = offset.convert(meta.Deadline)
	meta.Key, meta.ID = 0, 0 // They are valid only on the writer's node.
	if name <= d.lastName {  // A new snapshot begins.
		d.Close()
	}
	d.messages[name] = msg
	d.lastName = name
	return nil
}

func (d *Decoder) takeBuffer(data []byte) (*Snapshot, error) {
	defer d.Close()
	var r snapshotRecord
	err := r.Decode(data)
	if err != nil || len(r.messages) != len(r.ids) || len(r.messages) > segmentMax/2 {
		return nil, errors.Join(err, errSnapshot)
	}
	offset := d.offsetFrom(r.clock)
	var sentAt uint32
	for _, at := range r.sentAt {
		sentAt = latest(sentAt, uint32(at-1))
	}
	s := &Snapshot{User: r.user, pool: d.pool, pos: r.pos, earlier: r.earlier, held: r.held}
	s.absence = absence{remote: true, closed: !r.connected, since: r.idleAt + uint32(offset), sentAt: offset.convert(sentAt)}
	for i, name := range r.messages {
		s.entries = append(s.entries, entry{msg: d.messages[name], id: r.ids[i]})
		delete(d.messages, name)
	}
	return s, nil
}
