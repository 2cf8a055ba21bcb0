package maintenance

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/storeloss"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Restoring is the input of Restore.
type Restoring struct {
	Backup  io.ReadSeeker // a file of package storebackup
	Scratch *os.File      // for the messages that were stored after the backup
	// MergeJob returns the job record to store for a key, given the one in the store, which may be
	// nil, and the one in the backup. nil leaves the store as it is.
	MergeJob func(key string, current, backup []byte) []byte
	Progress func(step string, done, of uint64)
	// Revise returns a record without what has been revoked or deleted since the backup, or nil to leave it out.
	// The function may be nil.
	Revise func(*storebackup.Header, *storebackup.Record) *storebackup.Record
	// Edited gets each edit that is written. It may be nil.
	Edited func(*store.Message)
	// Lossless is set if no message can be missing from the backup. Clients without a position then get no gap.
	Lossless bool
}

// BackupError is a fault of the backup, or a lack of space for it, found before the store was changed.
type BackupError struct{ error }

func (e BackupError) Unwrap() error { return e.error }

// restoreAttempts is how often a restore begins again after a fault of the store, such as an election.
const restoreAttempts = 3

// Restore verifies a backup and then puts it into the store, which is paused meanwhile. Messages
// that are not in the backup and not acknowledged are kept, after those of the backup. If it fails
// with another error than a BackupError, the store may stay paused until a later call succeeds.
func (op *Operator) Restore(ctx context.Context, in Restoring) (result pushdapi.StoreRestored, err error) {
	info, err := op.awaitLimits(ctx)
	if err != nil {
		return result, err
	}
	if info.Config.Metadata[streams.MetaPaused] == streams.PausedForShrink {
		return result, streams.PauseOf(info)
	}
	r := &restore{op: op, Restoring: in, began: time.Now(), oldest: time.Now().Add(-info.Config.MaxAge).UnixNano(), wasPaused: streams.PauseOf(info) != nil}
	streams.ResetLimits(&info.Config)
	if err := r.verify(info); err != nil {
		return result, BackupError{err}
	}
	for attempt := 1; ; attempt++ {
		err = r.apply(ctx)
		if errors.Is(err, errNoSpace) {
			return r.result, r.refuse(ctx, err)
		}
		if err == nil || attempt == restoreAttempts || errors.Is(err, errTakenOver) || ctx.Err() != nil || op.client.Conn.IsClosed() {
			return r.result, err
		}
		op.client.Log.Warn("inbox: the restore was interrupted and is starting over", "err", err)
	}
}

var errTakenOver = errors.New("this restore was superseded by another restore")

// restore is one call of Restore. It needs 16 bytes per message, and holds the acknowledgements and
// follows of the current store.
type restore struct {
	began     time.Time
	reminders []store.Reminder // for the new positions
	op        *Operator
	Restoring
	result pushdapi.StoreRestored
	oldest int64    // messages stored before this time have expired
	ids    []uint64 // of the backup's messages, sorted

	backupPlaces []place // of the backup's edits

	backupBytes int64  // see storedSizeMax
	ticketKeys  string // for streams.MetaTicketKeys
	wasPaused   bool   // by an earlier restore

	// Of the current attempt.
	key        string                 // of its pause
	out        *pipeline              // of writes
	start      uint64                 // position of a blank before the restored messages
	fromFile   []uint64               // old position of each message that was appended from the backup
	kept       []uint64               // likewise from the current store
	acks       map[string]acks.Cursor // of the current store
	admissions map[string][]byte      // of the current store, by store.AdmissionsOf
	copies     []copied               // by position

	keptBytes  int64   // see storedSizeMax
	keptPlaces []place // of the kept edits
}

// copied is the copy of a kept group message that an interrupted attempt has left in the store.
type copied struct {
	seq   uint64
	start uint64 // position of the blank before that attempt's messages
	index uint64 // of the original in kept
}

// recordOverhead is about what JetStream stores beside the name and data of a restored message.
const recordOverhead = 120

// verify reads the whole backup, and checks that it fits the store.
func (r *restore) verify(info *jetstream.StreamInfo) (err error) {
	size, done := int64(0), uint64(0)
	h, counts, err := r.read(r.Backup, func(h *storebackup.Header, rec *storebackup.Record) error {
		done++
		r.Progress(pushdapi.StepVerify, done, h.Records)
		switch {
		case int64(len(rec.Data)+recordOverhead) > r.op.client.Conn.MaxPayload():
			return fmt.Errorf("the backup has a record of %d bytes: raise max_payload of the NATS server", len(rec.Data))
		case rec.Name == "" || rec.Kind == storebackup.Job && !validKey(rec.Name) || !rec.Kind.IsMessage() && !json.Valid(rec.Data):
			return fmt.Errorf("%w: a record is not valid", storebackup.ErrDamaged)
		case !rec.Kind.IsMessage():
		case rec.Time < r.oldest:
			r.result.Expired++
		default:
			r.ids, size = append(r.ids, rec.ID), size+int64(len(rec.Name)+len(rec.Data)+recordOverhead)
			r.backupBytes += storedSizeMax(rec)
			if first, isEdit := placeOf(rec); isEdit {
				r.backupPlaces = append(r.backupPlaces, first)
				r.backupBytes += recordOverhead
			}
		}
		return nil
	})
	r.result.Created, r.result.Counts = h.Created, counts
	r.ticketKeys = streams.JoinTicketKeys(streams.TicketKeys(info), h.TicketKeys)
	slices.Sort(r.ids)
	// The headers of restored messages may exceed the limit of a store that was full.
	if data := size - int64(len(r.ids))*recordOverhead; err == nil && data > info.Config.MaxBytes {
		err = fmt.Errorf("the backup's messages need %d MiB, and the store is limited to %d MiB: raise inbox.bytes_max", size>>20+1, info.Config.MaxBytes>>20)
	}
	return err
}

func validKey(key string) bool {
	return !slices.ContainsFunc(strings.Split(key, "."), func(word string) bool { return word == "" || string(streams.AppendName(nil, []byte(word))) != word })
}

func (r *restore) read(file io.ReadSeeker, each func(*storebackup.Header, *storebackup.Record) error) (storebackup.Header, storebackup.Counts, error) {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return storebackup.Header{}, storebackup.Counts{}, err
	}
	return storebackup.Read(file, func(h *storebackup.Header, rec *storebackup.Record) error {
		if r.Revise != nil {
			rec = r.Revise(h, rec)
		}
		if rec == nil {
			return nil
		}
		return each(h, rec)
	})
}

// apply is one attempt. The old messages go only after their copies are stored, and a copy has the ID
// of its original, so an attempt can follow one that was cut short anywhere.
func (r *restore) apply(ctx context.Context) (err error) {
	if r.key == "" {
		r.key = rand.Text()
		r.Progress(pushdapi.StepPause, 0, 0)
		if err := r.op.client.Pause(ctx, streams.PausedForRestore, r.key); err != nil {
			r.key = ""
			return err
		}
	}
	if err := r.checkPause(ctx); err != nil {
		return err
	}
	streams.Sleep(ctx, pauseSpread)
	r.out, err = newPipeline(r.op.client.Conn)
	if err != nil {
		return err
	}
	defer r.out.close()
	r.reminders = nil
	r.admissions = map[string][]byte{}
	r.fromFile, r.kept, r.copies, r.acks = nil, nil, nil, map[string]acks.Cursor{}
	for _, step := range []func(context.Context) error{r.saveCurrent, r.raiseLimits, r.writeMessages, r.writeAcks, r.writeFollowsAndJobs, r.writeReminders, r.checkPause} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	r.Progress(pushdapi.StepResume, 0, 0)
	if err := r.op.client.Purge(ctx, streams.Messages, "", r.start); err != nil {
		return err
	}
	metadata := map[string]string{streams.MetaRestored: fmt.Sprintf(streams.RestoredFormat, r.start-1, r.end()), streams.MetaTicketKeys: r.ticketKeys}
	if !r.Lossless {
		maps.Copy(metadata, storeloss.Rollback(r.end(), time.Now()))
	}
	return r.op.client.Unpause(ctx, metadata)
}

func (r *restore) checkPause(ctx context.Context) error {
	info, err := r.op.client.LeaderInfo(ctx, streams.Messages)
	if err == nil && !slices.Equal(info.Config.Subjects, []string{streams.PausedPrefix + r.key + ".>"}) {
		return errTakenOver
	}
	return err
}

// end is the position of the blank after the restored messages.
func (r *restore) end() uint64 { return r.start + uint64(len(r.fromFile)+len(r.kept)) + 1 }

// saveCurrent writes the messages that are to be kept to the scratch file.
func (r *restore) saveCurrent(ctx context.Context) error {
	err := r.op.scanSide(ctx, streams.Acks, streams.AckPrefix, func(user string, data []byte) error {
		var f acks.Cursor
		if store.IsAdmissionsOf(user) {
			r.admissions[user] = slices.Clone(data)
		} else if json.Unmarshal(data, &f) == nil {
			r.acks[user] = f
		}
		return nil
	})
	if err != nil {
		return err
	}
	info, err := r.op.client.LeaderInfo(ctx, streams.Messages)
	if err != nil {
		return err
	}
	omitted, err := r.op.surplusOf(ctx, info) // or they would follow the backup's newer messages, and displace them
	if err != nil {
		return err
	}
	if err := r.Scratch.Truncate(0); err != nil {
		return err
	}
	out, err := storebackup.NewWriter(io.NewOffsetWriter(r.Scratch, 0), storebackup.Header{})
	if err != nil {
		return err
	}
	r.result.Kept, r.keptBytes, r.keptPlaces = 0, 0, nil
	indexOf := map[uint64]uint64{} // in kept, by ID
	var done, start, last uint64
	err = r.op.scanMessages(ctx, 0, info.State.LastSeq, func(m *storebackup.Record) error {
		done++
		r.Progress(pushdapi.StepKeep, done, info.State.Msgs)
		if m.Seq != last+1 { // the scan leaves out blanks
			start = m.Seq - 1
		}
		last = m.Seq
		index, seen := indexOf[m.ID]
		if seen && m.Kind == storebackup.GroupMessage {
			r.copies = append(r.copies, copied{m.Seq, start, index})
		}
		first, isEdit := placeOf(m) // an edit stays even if it is acknowledged, because the backup's version is deleted
		acked := m.Kind == storebackup.UserMessage && m.Seq <= r.acks[m.Name].Seq && !isEdit
		if _, inBackup := slices.BinarySearch(r.ids, m.ID); inBackup || seen || omitted.Has(m.Seq) || acked {
			return nil
		}
		if isEdit {
			r.keptPlaces = append(r.keptPlaces, first)
			r.keptBytes += recordOverhead
		}
		indexOf[m.ID] = r.result.Kept
		r.result.Kept++
		r.keptBytes += storedSizeMax(m)
		return out.Write(m)
	})
	return errors.Join(err, out.Close())
}

// pausedSubject is how this restore writes to a subject of the paused stream.
func (r *restore) pausedSubject(subject string) string {
	return streams.PausedPrefix + r.key + strings.TrimPrefix(subject, "push")
}

func (r *restore) writeMessages(ctx context.Context) error {
	blank := func() *nats.Msg {
		return &nats.Msg{Subject: r.pausedSubject(streams.GroupPrefix + streams.Blank), Header: streams.Origin{}.Header()}
	}
	first, err := r.op.client.JS.PublishMsg(ctx, blank())
	if err != nil {
		return err
	}
	r.start = first.Sequence
	places := newPlaces(slices.Concat(r.backupPlaces, r.keptPlaces))
	appendFrom := func(file io.ReadSeeker, positions *[]uint64, since time.Time) error {
		_, _, err := r.read(file, func(_ *storebackup.Header, rec *storebackup.Record) error {
			if !rec.Kind.IsMessage() || rec.Time < r.oldest {
				return nil
			}
			err := places.assignBefore(rec, func() (uint64, error) {
				seq := r.end()
				*positions = append(*positions, rec.Seq)
				return seq, r.out.publish(ctx, blank(), seq)
			})
			if err != nil {
				return err
			}
			kind, group := store.KindOf(rec.Data), rec.Kind == storebackup.GroupMessage
			m := &nats.Msg{Subject: r.pausedSubject(streams.SubjectOf(kind, group, []byte(rec.Name))),
				Header: streams.Origin{Seq: rec.Seq, ID: rec.ID, Time: rec.Time}.Header(), Data: places.dataOf(rec)}
			if kind == store.KindEdit && r.Edited != nil {
				r.Edited(&store.Message{Group: group, To: []byte(rec.Name), Time: rec.Time / 1e6, Data: rec.Data})
			}
			if rec.Until != 0 {
				m.Header.Set(streams.HeaderUntil, strconv.FormatInt(rec.Until, 10))
			}
			seq := r.end()
			*positions = append(*positions, rec.Seq)
			r.noteReminder(rec, seq, since)
			r.Progress(pushdapi.StepMessages, seq-r.start, uint64(len(r.ids))+r.result.Kept)
			return r.out.publish(ctx, m, seq)
		})
		return err
	}
	if err := appendFrom(r.Backup, &r.fromFile, r.result.Created); err != nil {
		return err
	}
	if err := appendFrom(r.Scratch, &r.kept, r.began); err != nil {
		return err
	}
	if err := r.out.publish(ctx, blank(), r.end()); err != nil {
		return err
	}
	return r.out.flush(ctx)
}

// countUpTo returns how many of the sorted positions are at most seq.
func countUpTo(positions []uint64, seq uint64) uint64 {
	n, _ := slices.BinarySearchFunc(positions, seq, func(p, seq uint64) int { return cmp.Or(cmp.Compare(p, seq), -1) })
	return uint64(n)
}

// keptUpTo returns how many kept messages precede a position in groups. If an interrupted attempt
// has written the position, it lies among that attempt's copies, and so behind all originals.
func (r *restore) keptUpTo(seq uint64) uint64 {
	next, _ := slices.BinarySearchFunc(r.copies, seq+1, func(c copied, seq uint64) int { return cmp.Compare(c.seq, seq) })
	if next < len(r.copies) && r.copies[next].start <= seq {
		return r.copies[next].index
	}
	return countUpTo(r.kept, seq)
}

// writeAcks replaces all acknowledgements by those of the backup, at the new positions. A user who
// began to follow groups after the backup keeps that starting point.
func (r *restore) writeAcks(ctx context.Context) error {
	info, err := r.op.client.LeaderInfo(ctx, streams.Acks)
	if err != nil {
		return err
	}
	write := func(user string, f acks.Cursor) error {
		data, _ := json.Marshal(f)
		return r.out.publish(ctx, &nats.Msg{Subject: streams.AckSubject(user), Data: data}, 0)
	}
	done := uint64(0)
	_, _, err = r.read(r.Backup, func(_ *storebackup.Header, rec *storebackup.Record) error {
		var f acks.Cursor
		if rec.Kind != storebackup.Ack || json.Unmarshal(rec.Data, &f) != nil {
			return nil
		}
		done++
		r.Progress(pushdapi.StepAcks, done, r.result.Acks)
		if store.IsAdmissionsOf(rec.Name) {
			r.noteAdmissions(rec)
			return nil
		}
		delete(r.acks, rec.Name)
		return write(rec.Name, acks.Cursor{Seq: r.start + countUpTo(r.fromFile, f.Seq), Parked: f.Parked})
	})
	for user, f := range r.acks {
		if err == nil && store.IsGroupsOf(user) {
			err = write(user, acks.Cursor{Seq: r.start + uint64(len(r.fromFile)) + r.keptUpTo(f.Seq)})
		}
	}
	err = cmp.Or(err, r.writeAdmissions(ctx), r.out.flush(ctx))
	if err != nil {
		return err
	}
	return r.op.client.Purge(ctx, streams.Acks, "", info.State.LastSeq)
}

// writeFollowsAndJobs adds the follows and jobs of the backup to those in the store.
func (r *restore) writeFollowsAndJobs(ctx context.Context) error {
	current := map[string]streams.FollowsRecord{}
	err := r.op.scanSide(ctx, streams.Follows, streams.FollowsPrefix, func(user string, data []byte) error {
		var now streams.FollowsRecord
		if json.Unmarshal(data, &now) == nil {
			current[user] = now
		}
		return nil
	})
	if err != nil {
		return err
	}
	done, jobs := uint64(0), map[string][]byte{}
	_, _, err = r.read(r.Backup, func(_ *storebackup.Header, rec *storebackup.Record) error {
		if rec.Kind != storebackup.Job && rec.Kind != storebackup.Follows {
			return nil
		}
		done++
		r.Progress(pushdapi.StepFollows, done, r.result.Follows+r.result.JobRecords)
		switch {
		case rec.Kind == storebackup.Follows:
			return r.writeFollows(ctx, rec, current[rec.Name])
		case strings.Contains(rec.Name, "."):
			return r.writeJob(ctx, rec.Name, rec.Data)
		}
		jobs[rec.Name] = slices.Clone(rec.Data) // the list of jobs comes last: a job runs as soon as it is listed
		return nil
	})
	for key, data := range jobs {
		if err == nil {
			err = r.writeJob(ctx, key, data)
		}
	}
	return cmp.Or(err, r.out.flush(ctx))
}

func (r *restore) writeFollows(ctx context.Context, rec *storebackup.Record, current streams.FollowsRecord) error {
	var saved streams.FollowsRecord
	_ = json.Unmarshal(rec.Data, &saved) // a record of another form has no groups
	merged := streams.FollowsRecord{Groups: append([]string{}, current.Groups...), Since: maps.Clone(current.Since)}
	restored := storeloss.Restore{Start: r.start, End: r.end(), Origins: r.fromFile}
	for _, g := range saved.Groups {
		if len(merged.Groups) < store.FollowsMax && !slices.Contains(current.Groups, g) {
			merged.Add(g, restored.FollowStart(saved.Since[g]))
		}
	}
	data, _ := json.Marshal(merged)
	return r.out.publish(ctx, &nats.Msg{Subject: streams.FollowsSubject(rec.Name), Data: data}, 0)
}

func (r *restore) writeJob(ctx context.Context, key string, saved []byte) error {
	for {
		current, revision, err := r.op.client.Get(ctx, key)
		if err != nil {
			return err
		}
		merged := r.MergeJob(key, current, saved)
		if merged == nil {
			return nil
		}
		if done, err := r.op.client.Put(ctx, key, merged, revision); done || err != nil {
			return err
		}
	}
}
