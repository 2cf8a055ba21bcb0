package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// durableLog holds the entries, terms and votes of a member in a raft-wal, and
// keeps four promises that raft 1.7.3 relies on and raft-wal 0.4.0 breaks when
// a disk is full or broken or the process ends:
//
//   - A log that could not write goes on when the disk does. It is opened anew
//     before the next write: raft-wal takes nothing any more after an error, and
//     after a sync that went wrong nobody knows what is on the disk.
//   - Entries are replaced all or not at all. raft has the end of its log deleted
//     and then stores what comes in its place; when that fails it goes on
//     counting on the old entries, and asks for them.
//   - A segment that was filled and not yet followed by another one takes writes
//     after a crash.
//   - What is there after a start is durable, though the process may have ended
//     before its sync did.
type durableLog struct {
	dir    string
	config Config
	snaps  raft.SnapshotStore
	files  *segment.Filer
	meta   *metadb.BoltMetaDB // terms, votes and the list of segments; open all the time

	writes sync.Mutex            // one writer, which may read all below without mu
	broken atomic.Pointer[error] // of the last write; changed with writes

	mu   sync.RWMutex // held for writing with writes
	log  *wal.WAL
	last uint64      // index of the last entry that raft counts on
	owed []*raft.Log // those up to last that are not in log, because they could not be replaced

	appends, entries, failed, nanos atomic.Uint64 // of StoreLogs, see Stats
}

var (
	_ raft.MonotonicLogStore = (*durableLog)(nil)
	_ raft.StableStore       = (*durableLog)(nil)
)

// openMeta keeps a WAL from closing the file of terms and votes with itself:
// raft must be able to save a term at any moment.
type openMeta struct{ *metadb.BoltMetaDB }

func (openMeta) Close() error { return nil }

func openLog(dir string, c Config, snaps raft.SnapshotStore) (*durableLog, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := checkMeta(dir); err != nil {
		return nil, err
	}
	d := &durableLog{dir: dir, config: c, snaps: snaps, files: segment.NewFiler(dir, c.files), meta: &metadb.BoltMetaDB{}}
	if err := d.open(); err != nil {
		return nil, errors.Join(err, d.meta.Close())
	}
	d.last, _ = d.log.LastIndex() // it is open
	return d, nil
}

func (d *durableLog) open() error {
	if err := d.checkTail(); err != nil {
		return fmt.Errorf("last segment: %w", err)
	}
	log, err := wal.Open(d.dir, wal.WithSegmentSize(d.config.segment), wal.WithLogger(hclogger(d.config.Log)),
		wal.WithSegmentFiler(d.files), wal.WithMetaStore(openMeta{d.meta}))
	if err != nil {
		return err
	}
	d.log = log
	return nil
}

// checkTail syncs the last segment, and copies it to a larger one if it is sealed.
// raft-wal seals a segment with the append that fills it and adds the next one
// afterwards; when the process ends in between it refuses every append from then
// on. The seal itself may be half written, so that only the entries are to be
// trusted.
func (d *durableLog) checkTail() error {
	state, err := d.meta.Load(d.dir)
	if err != nil || len(state.Segments) == 0 || !state.Segments[len(state.Segments)-1].SealTime.IsZero() {
		return err
	}
	tail := state.Segments[len(state.Segments)-1]
	file, err := d.config.files.OpenWriter(d.dir, segment.FileName(tail))
	if errors.Is(err, os.ErrNotExist) { // raft-wal makes it
		return nil
	}
	if err != nil {
		return err
	}
	if err := errors.Join(file.Sync(), file.Close(), durable.SyncDir(d.dir)); err != nil {
		return err
	}
	full, err := d.files.RecoverTail(tail)
	if err != nil {
		return err
	}
	defer full.Close()
	if sealed, _, err := full.Sealed(); err != nil || !sealed {
		return err
	}
	return d.replaceTail(state, full, full.LastIndex())
}

// StoreLogs is durable when it returns nil. Entries that are there already from
// the first index on are replaced.
func (d *durableLog) StoreLogs(logs []*raft.Log) error {
	start := time.Now()
	d.writes.Lock()
	defer d.writes.Unlock()
	err := d.write(func() error { return d.store(logs) })
	d.nanos.Add(uint64(time.Since(start)))
	d.appends.Add(1)
	d.entries.Add(uint64(len(logs)))
	if err != nil {
		d.failed.Add(1)
	}
	return err
}

// StoreLog is StoreLogs of one.
func (d *durableLog) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

// store needs a log that is not broken. writes is held.
func (d *durableLog) store(logs []*raft.Log) error {
	first := logs[0].Index
	if d.last > 0 && first > d.last+1 && d.covered(first-1) { // the process ended before the log made way for a snapshot
		if err := d.deleteAll(); err != nil {
			return err
		}
	}
	if written := d.written(); first <= written {
		if err := d.borrow(first, written); err != nil {
			return err
		}
	}
	all := logs
	if len(d.owed) > 0 && first > d.owed[0].Index {
		all = append(d.owed[:first-d.owed[0].Index:first-d.owed[0].Index], logs...)
	}
	if err := d.log.StoreLogs(all); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.owed, d.last = nil, logs[len(logs)-1].Index
	return nil
}

// written is the last index that the disk should hold. writes or mu is held.
func (d *durableLog) written() uint64 { return d.last - uint64(len(d.owed)) }

// borrow takes the end of the log off the disk into memory.
func (d *durableLog) borrow(from, to uint64) error {
	var taken []*raft.Log
	for i := from; i <= to; i++ {
		l := new(raft.Log)
		if err := d.log.GetLog(i, l); err != nil {
			return err
		}
		taken = append(taken, l)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.owed = append(taken, d.owed...)
	return d.truncate(from - 1)
}

// deleteAll empties the log on disk. The caller holds writes.
func (d *durableLog) deleteAll() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.truncate(0)
}

// DeleteRange forgets the beginning of the log, or all of it when a snapshot has
// it. Without one, raft is about to store others in place of the last entries:
// StoreLogs does both.
func (d *durableLog) DeleteRange(_, to uint64) error {
	d.writes.Lock()
	defer d.writes.Unlock()
	if to >= d.last {
		if !d.covered(d.last) {
			return nil
		}
		d.mu.Lock() // whatever comes of it, raft counts on none of them any more
		d.owed, d.last = nil, 0
		d.mu.Unlock()
	}
	if to >= d.written() {
		return d.write(d.deleteAll)
	}
	return d.write(func() error { return d.log.DeleteRange(0, to) })
}

// covered tells whether a snapshot holds what the entries up to index did.
func (d *durableLog) covered(index uint64) bool {
	snaps, err := d.snaps.List() // the newest first
	return err == nil && len(snaps) > 0 && snaps[0].Index >= index
}

// write changes the log. After an error it opens it anew first, and cuts off what
// came through all the same: raft has forgotten it. writes is held.
func (d *durableLog) write(change func() error) error {
	for before, again := d.trouble(), true; ; again = false {
		if before != nil {
			if err := d.reopen(); err != nil {
				return fmt.Errorf("the Raft log failed (%w) and cannot be reopened: %w", before, err)
			}
			d.config.Log.Warn("reopened the Raft log after an error", "err", before, "last", d.last)
			d.broken.Store(nil)
		}
		err := change()
		if err != nil {
			d.broken.Store(&err)
		}
		if !again || !errors.Is(err, wal.ErrSealed) {
			return err
		}
		before = err // there was no room for the next segment then, and may be now
	}
}

func (d *durableLog) reopen() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := errors.Join(d.log.Close(), d.open()); err != nil {
		return err
	}
	last, err := d.log.LastIndex()
	if err == nil && last > d.written() {
		err = d.truncate(d.written())
	}
	return err
}

// trouble is why the last write went wrong, nil if it did not.
func (d *durableLog) trouble() error {
	if err := d.broken.Load(); err != nil {
		return *err
	}
	return nil
}

// Close closes the file of terms and votes too.
func (d *durableLog) Close() error {
	d.writes.Lock()
	defer d.writes.Unlock()
	d.broken.Store(nil)
	return errors.Join(d.log.Close(), d.meta.Close())
}

// IsMonotonic tells raft that the log must not have holes.
func (d *durableLog) IsMonotonic() bool { return true }

// FirstIndex is 0 for an empty log.
func (d *durableLog) FirstIndex() (uint64, error) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	first, err := d.log.FirstIndex()
	if first == 0 && err == nil && len(d.owed) > 0 {
		first = d.owed[0].Index
	}
	return first, err
}

// LastIndex is 0 for an empty log.
func (d *durableLog) LastIndex() (uint64, error) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.last, nil
}

// GetLog returns raft.ErrLogNotFound for what was forgotten.
func (d *durableLog) GetLog(index uint64, l *raft.Log) error {
	err := d.read(index, l)
	if errors.Is(err, wal.ErrClosed) { // it could not be opened anew when something was written last
		d.writes.Lock()
		defer d.writes.Unlock()
		err = d.write(func() error { return nil })
		if err == nil {
			err = d.read(index, l)
		}
	}
	if errors.Is(err, raft.ErrLogNotFound) && d.endOfSnapshot(index, l) {
		return nil
	}
	return err
}

// endOfSnapshot fills in the index and term of a snapshot's last entry, if the log begins right after it.
//
// A follower in raft 1.7.3 looks that entry up when the leader repeats the first entries after a
// snapshot, and refuses them if it is missing. The leader then installs the snapshot again, and the
// two never agree. A leader cannot replicate this stand-in, because the entry before it is missing.
func (d *durableLog) endOfSnapshot(index uint64, l *raft.Log) bool {
	if first, err := d.FirstIndex(); err != nil || first != index+1 || index <= 1 {
		return false
	}
	snaps, _ := d.snaps.List() // without the list, the entry stays missing
	for _, s := range snaps {
		if s.Index == index {
			*l = raft.Log{Index: index, Term: s.Term, Type: raft.LogNoop}
			return true
		}
	}
	return false
}

func (d *durableLog) read(index uint64, l *raft.Log) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if len(d.owed) > 0 && index > d.written() && index <= d.last {
		*l = *d.owed[index-d.owed[0].Index]
		return nil
	}
	return d.log.GetLog(index, l)
}

// Set saves a term or a vote, whatever the state of the log.
func (d *durableLog) Set(key, val []byte) error { return d.meta.SetStable(key, val) }

// Get returns nil for a key that was never set.
func (d *durableLog) Get(key []byte) ([]byte, error) { return d.meta.GetStable(key) }

// SetUint64 writes what raft-wal's method of that name writes.
func (d *durableLog) SetUint64(key []byte, val uint64) error {
	return d.Set(key, binary.LittleEndian.AppendUint64(nil, val))
}

// GetUint64 returns 0 for a key that was never set.
func (d *durableLog) GetUint64(key []byte) (uint64, error) {
	b, err := d.Get(key)
	if err != nil || b == nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, fmt.Errorf("the stored value of %q has %d bytes, expected 8", key, len(b))
	}
	return binary.LittleEndian.Uint64(b), nil
}
