package maintenance

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/reminder"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// rulesPerEntry keeps an entry of the log of erasures below half a megabyte.
const rulesPerEntry = 10_000

var errInterrupted = errors.New("the store was paused, replaced or reconnected during the sweep")

// Unswept returns the time of the oldest deletion that needs a sweep, or the zero time.
func (op *Operator) Unswept(ctx context.Context) (time.Time, error) {
	last, err := op.Swept(ctx)
	if err != nil {
		return time.Time{}, err
	}
	record := op.config.Deletions
	if oldest := record.Targets(last.Upto).Oldest; oldest != 0 {
		return time.UnixMicro(oldest), nil
	}
	if record.Digest(last.Upto) != last.Digest { // a deletion has come late
		return time.UnixMicro(last.Upto), nil
	}
	return time.Time{}, nil
}

// Sweep reads the whole shard once, deletes all that the record of deletions hides, and tells the replicas what to
// overwrite; see Erasures. note must put its argument into the record of all nodes. A sweep can be repeated, and
// sweeps on several nodes do no harm.
func (op *Operator) Sweep(ctx context.Context, jobs Recipients, note func(context.Context, deletion.Notes) error) error {
	op.sweeping.Lock()
	defer op.sweeping.Unlock()
	s := sweep{op: op, record: op.config.Deletions, jobs: jobs, note: note, reconnects: op.client.Conn.Stats().Reconnects,
		reminders: map[string]bool{}, cleared: map[string]uint64{}, thinned: map[string]bool{}, owed: owedFrames{},
		rules: map[string][][2]uint64{}, after: map[string]uint64{}}
	last, err := op.Swept(ctx)
	if err != nil {
		return err
	}
	s.mark.Upto = max(last.Upto, s.record.Latest())
	s.mark.Digest = s.record.Digest(s.mark.Upto)
	if s.record.Digest(last.Upto) != last.Digest {
		last.Upto -= deletion.Window
	}
	s.targets = s.record.Targets(last.Upto)
	if s.info, err = op.client.LeaderInfo(ctx, streams.Messages); err != nil {
		return err
	}
	// The reminders go before their messages, or they would report these as deleted by retention.
	for _, step := range []func(context.Context) error{s.checkLog, s.search, s.announce, s.sweepSides, s.noteGaps, s.deleteMessages, s.noteGaps, s.checkLog, s.log} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// sweep is one call of Sweep. It needs 16 bytes for each deleted message.
type sweep struct {
	op         *Operator
	record     deletion.Record
	jobs       Recipients
	note       func(context.Context, deletion.Notes) error
	reconnects uint64
	mark       Mark
	targets    deletion.Targets
	info       *jetstream.StreamInfo // of the messages, at the start

	hidden    surplus.List
	owed      owedFrames
	firstKept uint64            // the oldest record that stays
	reminders map[string]bool   // the keys of the hidden messages' reminders
	cleared   map[string]uint64 // by subject: the newest message that was deleted with all earlier ones
	thinned   map[string]bool   // the subjects that lose other messages

	rules    map[string][][2]uint64 // by stream; see erasure
	after    map[string]uint64
	payloads *jobPayloads
}

// bounds has, for each key, the position before the first record with that key that stays. A replica may overwrite
// all records with the key up to there, including those that were deleted long ago.
type bounds map[deletion.Key]uint64

func newBounds(keys []deletion.Key, end uint64) bounds {
	b := make(bounds, len(keys))
	for _, key := range keys {
		b[key] = end
	}
	return b
}

func (b bounds) keep(key deletion.Key, seq uint64) {
	if b[key] >= seq {
		b[key] = seq - 1
	}
}

func (s *sweep) addRules(stream string, b bounds) {
	for key, upto := range b {
		s.rules[stream] = append(s.rules[stream], [2]uint64{uint64(key), upto})
	}
}

// checkLog fails if the positions that the sweep has read may stand for other records.
func (s *sweep) checkLog(ctx context.Context) error {
	now, err := s.op.client.LeaderInfo(ctx, streams.Messages)
	switch {
	case err != nil:
		return err
	case streams.PauseOf(now) != nil:
		return streams.PauseOf(now)
	case now.Config.FirstSeq != s.info.Config.FirstSeq || streams.RestoredOf(now) != streams.RestoredOf(s.info) || s.hasReconnected():
		return errInterrupted
	}
	return nil
}

func (s *sweep) hasReconnected() bool { return s.op.client.Conn.Stats().Reconnects != s.reconnects }

// search finds the hidden messages.
func (s *sweep) search(ctx context.Context) error {
	end := s.info.State.LastSeq
	b := newBounds(s.targets.Keys, end)
	s.firstKept = end + 1
	var m store.Message
	var keys []deletion.Key
	err := s.op.client.Scan(ctx, streams.Range{Stream: streams.Messages, Upto: end}, func(r *streams.Record) error {
		isMessage := streams.ReadMessage(&m, r.Subject, r.Header, r.Data)
		m.Seq, m.Time = r.Seq, streams.FirstStored(r.Header, r.Time).UnixMilli()
		keys = deletion.AppendKeys(keys[:0], &m, s.targets.Prefixes)
		if isMessage {
			s.owed.note(s.record, &m)
		}
		if !isMessage || !s.record.Hides(&m) {
			s.firstKept = min(s.firstKept, r.Seq)
			for _, key := range keys {
				b.keep(key, r.Seq)
			}
			return nil
		}
		if !slices.ContainsFunc(keys, func(key deletion.Key) bool { return b[key] >= r.Seq }) {
			s.rules[streams.Messages] = append(s.rules[streams.Messages], [2]uint64{onePosition, r.Seq})
		}
		s.addHidden(r.Subject, &m)
		return nil
	})
	s.addRules(streams.Messages, b)
	return err
}

func (s *sweep) announce(ctx context.Context) error { return s.op.storeFrames(ctx, s.owed) }

func (s *sweep) addHidden(subject string, m *store.Message) {
	s.hidden = append(s.hidden, surplus.Message{Seq: m.Seq})
	if deletion.FieldsOf(m.Data).AckTimeout {
		s.reminders[reminder.KeyOf(m.Seq)] = true
	}
	if m.Time <= s.record.Cleared(m.Group, m.To) {
		s.cleared[subject] = m.Seq
	} else {
		s.thinned[streams.MessageSubject(m.Group, m.To)] = true
	}
}

// noteGaps keeps the deletions from causing a gap, and from concealing one. New messages can displace others during
// the deletions, so it runs again after them, while the read copy still has all messages.
func (s *sweep) noteGaps(ctx context.Context) error {
	var notes deletion.Notes
	if first := s.info.State.FirstSeq; len(s.hidden) > 0 && s.hidden[0].Seq < s.firstKept && s.record.Front(s.firstKept) > first {
		notes.From, notes.To = s.record.Front(first), s.firstKept
	}
	for subject := range s.thinned {
		upto, err := s.op.config.LastDisplaced(ctx, subject)
		if err != nil {
			return err
		}
		var m store.Message
		streams.ReadMessage(&m, subject, nil, nil)
		if upto > max(s.cleared[subject], s.record.Displaced(m.Group, m.To)) {
			notes.Displaced = append(notes.Displaced, deletion.Displacement{Group: m.Group, Name: string(m.To), Upto: upto})
		}
	}
	return s.note(ctx, notes)
}

// Thin deletes the hidden messages of one user or group at once, because an external NATS counts them against its limit.
// It leaves the log's first record, and the messages that have a reminder, to the next sweep.
func (op *Operator) Thin(ctx context.Context, group bool, name string, note func(context.Context, deletion.Notes) error) (err error) {
	subject := streams.MessageSubject(group, []byte(name))
	s := sweep{op: op, record: op.config.Deletions, note: note, thinned: map[string]bool{subject: true}}
	if s.info, err = op.client.LeaderInfo(ctx, streams.Messages); err != nil {
		return err
	}
	var positions []uint64
	err = op.config.Hidden(ctx, group, []byte(name), func(m *store.Message) {
		if m.Seq > s.info.State.FirstSeq && !deletion.FieldsOf(m.Data).AckTimeout {
			positions = append(positions, m.Seq)
		}
	})
	if err != nil || len(positions) == 0 {
		return err
	}
	if err := s.noteGaps(ctx); err != nil {
		return err
	}
	return op.client.Delete(ctx, streams.Messages, positions)
}

func (s *sweep) deleteMessages(ctx context.Context) (err error) {
	err = s.checkLog(ctx)
	for rest := s.hidden; err == nil && len(rest) > 0; {
		if s.hasReconnected() {
			return errInterrupted
		}
		rest, err = s.op.client.DeleteSome(ctx, &s.info.State, rest, streams.BlockInterval)
	}
	if err == nil && s.info.State.LastSeq > 0 {
		s.after[streams.Messages], err = s.op.client.Append(ctx, streams.GroupPrefix+streams.Blank, nil)
	}
	return err
}

func (s *sweep) sweepSides(ctx context.Context) error {
	for _, side := range sideStreams {
		if len(s.targets.Users) > 0 || side.name == streams.Jobs {
			if err := s.sweepSide(ctx, side.name, side.prefix); err != nil {
				return err
			}
		}
	}
	return nil
}

// sweepSide removes the records of erased users, and so also finishes an erasure that was interrupted.
func (s *sweep) sweepSide(ctx context.Context, stream, prefix string) error {
	info, err := s.op.client.LeaderInfo(ctx, stream)
	if err != nil || info.State.LastSeq == 0 {
		return err
	}
	b := newBounds(s.targets.Users, info.State.LastSeq)
	var stale []uint64
	var keys []deletion.Key
	payloads := jobPayloads{Upto: info.State.LastSeq}
	err = s.op.client.Scan(ctx, streams.Range{Stream: stream, Upto: info.State.LastSeq}, func(r *streams.Record) (err error) {
		users := usersOf(stream, r.Subject, r.Data, s.jobs)
		erased := func(user string) bool { return r.Time.UnixMilli() <= s.record.ErasedAt(user) }
		gone := true
		switch {
		case s.jobs.isPayload(stream, r.Subject):
			payloads.Except = append(payloads.Except, r.Seq)
		case len(users) == 0:
		case stream == streams.Jobs:
			gone, err = s.leaveJob(ctx, strings.TrimPrefix(r.Subject, prefix), r.Data, erased)
		case stream == streams.Follows && countFollows(r.Data) > 0 && erased(users[0]):
			err = s.op.unfollowAll(ctx, users[0])
		case erased(users[0]) || stream == streams.Follows && s.op.endsErasedFollows(users[0], r.Data):
			stale = append(stale, r.Seq)
		default:
			gone = false
		}
		for i := 0; !gone && i < len(users); i++ {
			keys = deletion.AppendUserKeys(keys[:0], []byte(users[i]), s.targets.Prefixes)
			for _, key := range keys {
				b.keep(key, r.Seq)
			}
		}
		return err
	})
	if err == nil {
		err = s.op.client.Delete(ctx, stream, stale)
	}
	if err == nil {
		s.addRules(stream, b)
		if stream == streams.Jobs {
			s.payloads = &payloads
		}
		s.after[stream], err = s.op.client.Append(ctx, prefix+streams.Blank, nil)
	}
	return err
}

func (s *sweep) leaveJob(ctx context.Context, key string, data []byte, erased func(user string) bool) (replaced bool, err error) {
	if s.reminders[key] {
		erased = func(string) bool { return true }
	}
	return s.op.rewriteJob(ctx, key, data, func(data []byte) []byte { return s.jobs.Without(key, data, erased) })
}

// log writes the entries for the replicas. Most sweeps need one for each stream.
func (s *sweep) log(ctx context.Context) error {
	var entries []erasure
	for stream := range s.after {
		for rules := range slices.Chunk(s.rules[stream], rulesPerEntry) {
			entries = append(entries, erasure{After: s.after, Stream: stream, Rules: rules, Prefixes: s.targets.Prefixes})
		}
	}
	for _, e := range append(entries, erasure{After: s.after, Payloads: s.payloads, Swept: &s.mark}) {
		if err := s.op.logErasure(ctx, &e); err != nil {
			return err
		}
	}
	return nil
}

// Verified reports whether all replicas of the shard's streams are in sync, and none has found damage.
func (op *Operator) Verified(ctx context.Context) bool {
	for _, stream := range []string{streams.Messages, streams.Acks, streams.Follows, streams.Jobs} {
		info, err := op.client.LeaderInfo(ctx, stream)
		if err != nil || streams.PauseOf(info) != nil {
			return false
		}
		inSync := 0
		for _, r := range streams.StateOf(info, 0).Replicas {
			if r.InSync {
				inSync++
			}
		}
		if inSync < op.client.Replicas && (stream != streams.Jobs || info.State.LastSeq > 0) { // that stream may not exist yet
			return false
		}
	}
	return op.checkReads(ctx) == nil
}
