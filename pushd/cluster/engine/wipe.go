package engine

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/minio/highwayhash"
	"github.com/nats-io/nats-server/v2/server"

	"github.com/pushfleet/pushfleet/internal/durable"
)

// JetStream leaves a deleted message in its block until half of the block is deleted. Its own secure
// delete overwrites only a message that still exists, not those that a limit or a later record has
// removed, and not the copy in the raft log. So this file overwrites deleted records itself, while
// the server runs: the server never reads their contents again, and their lengths stay the same.
const (
	recordErased    = 1 << 63 // bits of the sequence number
	recordTombstone = 1 << 62

	globalAccount = "$G"
	indexFile     = "index.db"  // lists the subjects of a stream; the server rebuilds it if it is missing
	journalFile   = "wipe.json" // the records of one block that are being overwritten
	wipedFile     = "wiped"     // Wipe.Entry of the last wipe
)

// Wipe describes deleted records that are to be overwritten.
type Wipe struct {
	Entry uint64 // its number, for Wiped
	// After has, for each stream, a position that was written after the records were deleted.
	After map[string]uint64
	// Covers reports whether a record is one of them. It must never cover a record that is not deleted.
	Covers func(stream string, seq uint64, subject, payload []byte) bool
}

// streamsRoot is the directory of the streams in use, or "" if the node has no replica.
func (e *Engine) streamsRoot() string {
	if e.server == nil || e.cfg.Store == nil {
		return ""
	}
	dir, _ := e.cfg.Store.dirOf() // the engine was opened with it
	return dir
}

// Wiped returns the Entry of the last Wipe of this node's replica. It is false if the node has none.
func (e *Engine) Wiped() (entry uint64, ok bool) {
	dir := e.streamsRoot()
	if dir == "" {
		return 0, false
	}
	text, _ := os.ReadFile(filepath.Join(dir, wipedFile))
	entry, _ = strconv.ParseUint(string(text), 10, 64)
	return entry, true
}

// OldCopies returns the directories below dir, a Store.Dir, that hold streams which are not in use.
// e may be nil.
func (e *Engine) OldCopies(dir string) (old []string) {
	entries, _ := os.ReadDir(dir) // a gateway has no such directory
	for _, entry := range entries {
		if path := filepath.Join(dir, entry.Name()); exists(streamsDir(path)) && (e == nil || path != e.streamsRoot()) {
			old = append(old, path)
		}
	}
	return old
}

// Wipe overwrites deleted records in this node's replica, and all applied entries of its raft logs.
// It first waits until the replica has applied the deletions. One goroutine at a time may call it.
func (e *Engine) Wipe(ctx context.Context, w Wipe) error {
	dir := e.streamsRoot()
	if err := redoWipe(dir); err != nil {
		return err
	}
	if err := poll(ctx, func() error { return e.hasApplied(w.After) }); err != nil {
		return err
	}
	logs, err := e.compactLogs(ctx, w.After)
	if err != nil {
		return err
	}
	for stream := range w.After {
		blocks := filepath.Join(streamsDir(dir), stream, "msgs")
		err := wipeBlocks(ctx, dir, blocks, func(seq uint64, subject, payload []byte) bool { return w.Covers(stream, seq, subject, payload) })
		if err = errors.Join(err, os.RemoveAll(filepath.Join(blocks, indexFile))); err != nil {
			return err
		}
	}
	for group, first := range logs {
		blocks := filepath.Join(dir, "jetstream", "$SYS", "_js_", group, "msgs")
		if err := wipeBlocks(ctx, dir, blocks, func(index uint64, _, _ []byte) bool { return index < first }); err != nil {
			return err
		}
	}
	return durable.WriteFile(filepath.Join(dir, wipedFile), strconv.AppendUint(nil, w.Entry, 10), 0o600)
}

// pollEvery is how often a wait for the replica checks it.
const pollEvery = 100 * time.Millisecond

// poll repeats check until it succeeds, and returns its last error if ctx ends first.
func poll(ctx context.Context, check func() error) error {
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pollEvery):
		}
	}
}

// hasApplied returns nil if this node's copies of the streams have reached the positions. A stream
// of which the node has no copy has nothing to reach.
func (e *Engine) hasApplied(positions map[string]uint64) error {
	info, err := e.report(&server.JSzOptions{Account: globalAccount, Streams: true})
	if err != nil {
		return err
	}
	have := map[string]uint64{}
	for _, account := range info.AccountDetails {
		for _, s := range account.Streams {
			have[s.Name] = s.State.LastSeq
		}
	}
	for stream, seq := range positions {
		if have[stream] < seq && exists(filepath.Join(streamsDir(e.streamsRoot()), stream)) {
			return fmt.Errorf("the replica of %s has not caught up", stream)
		}
	}
	return nil
}

// compactLogs makes the raft logs of streams give up all entries that are committed now. It returns
// the first entry that each log still needs, by raft group.
func (e *Engine) compactLogs(ctx context.Context, streams map[string]uint64) (first map[string]uint64, err error) {
	if e.cfg.Store.Copies == "" {
		return nil, nil
	}
	committed, first := map[string]uint64{}, map[string]uint64{}
	return first, poll(ctx, func() error {
		info, err := e.report(&server.JSzOptions{Account: globalAccount, Streams: true, RaftGroups: true})
		if err != nil || info.Disabled {
			return errors.Join(errors.New("the replica is offline"), err)
		}
		for _, account := range info.AccountDetails {
			for _, s := range account.Streams {
				if _, wanted := streams[s.Name]; !wanted || first[s.RaftGroup] > 0 {
					continue
				}
				if _, known := committed[s.RaftGroup]; !known {
					committed[s.RaftGroup] = e.raftGroup(s.RaftGroup).Committed
				}
				err := e.server.JetStreamSnapshotStream(globalAccount, s.Name) // also an error if there is nothing new
				log := e.raftGroup(s.RaftGroup).WAL
				if log.FirstSeq <= committed[s.RaftGroup] {
					return errors.Join(fmt.Errorf("the raft log of %s is not compacted yet", s.Name), err)
				}
				first[s.RaftGroup] = log.FirstSeq
			}
		}
		return nil
	})
}

func (e *Engine) raftGroup(name string) server.RaftzGroup {
	if all := e.server.Raftz(&server.RaftzOptions{AccountFilter: globalAccount, GroupFilter: name}); all != nil {
		return (*all)[globalAccount][name]
	}
	return server.RaftzGroup{}
}

// wipeJournal lets the next start finish overwriting a block. A record that a power failure leaves
// half written would otherwise make the server cut off the rest of the block.
type wipeJournal struct {
	Block   string       `json:"block"` // relative to the journal
	Records []wipeRecord `json:"records"`
}

type wipeRecord struct {
	Offset int    `json:"offset"`
	Length uint32 `json:"length"` // with recordHeaders
	Seq    uint64 `json:"seq"`
}

// blockHash returns the checksum function of the block at .../NAME/msgs/INDEX.blk.
func blockHash(path string) hash.Hash64 {
	key := sha256.Sum256([]byte(blockKey(path)))
	h, _ := highwayhash.New64(key[:]) // fails only for a key of another size
	return h
}

func blockKey(path string) string {
	return filepath.Base(filepath.Dir(filepath.Dir(path))) + "-" + strings.TrimSuffix(filepath.Base(path), ".blk")
}

func wipeBlocks(ctx context.Context, root, dir string, covers func(seq uint64, subject, payload []byte) bool) error {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if err == nil && strings.HasSuffix(f.Name(), ".blk") {
			err = errors.Join(ctx.Err(), wipeBlock(root, filepath.Join(dir, f.Name()), covers))
		}
	}
	if errors.Is(err, fs.ErrNotExist) && len(files) == 0 {
		return nil
	}
	return err
}

// openBlock returns no file for a block that the server has deleted.
func openBlock(path string) (f *os.File, block []byte, err error) {
	if f, err = os.OpenFile(path, os.O_RDWR, 0); errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	} else if err != nil {
		return nil, nil, err
	}
	if block, err = io.ReadAll(f); err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, block, nil
}

func wipeBlock(root, path string, covers func(seq uint64, subject, payload []byte) bool) error {
	f, block, err := openBlock(path)
	if f == nil {
		return err
	}
	defer f.Close()
	var j wipeJournal
	h, le := blockHash(path), binary.LittleEndian
	for at := 0; at < len(block); {
		size, valid := readRecord(block[at:], h)
		if !valid && firstDamage(block[at:], blockKey(path)) >= 0 {
			return fmt.Errorf("%s is damaged at byte %d", path, at)
		} else if !valid { // the server is writing this record
			break
		}
		record := block[at : at+size]
		length, seq := le.Uint32(record), le.Uint64(record[4:])
		subjectEnd := recordHead + int(le.Uint16(record[20:]))
		body := subjectEnd
		if length&recordHeaders != 0 {
			body = min(body+4+int(le.Uint32(record[body:])), size-recordChecksum)
		}
		if seq&(recordErased|recordTombstone) == 0 && covers(seq, record[recordHead:subjectEnd], record[body:size-recordChecksum]) {
			j.Records = append(j.Records, wipeRecord{at, length, seq})
		}
		at += size
	}
	if len(j.Records) == 0 {
		return nil
	}
	j.Block, _ = filepath.Rel(root, path) // it is below root
	text, _ := json.Marshal(j)
	if err := durable.WriteFile(filepath.Join(root, journalFile), text, 0o600); err != nil {
		return err
	}
	return j.apply(root, f, block)
}

// apply overwrites the records that are still at their offsets, and removes the journal.
func (j *wipeJournal) apply(root string, f *os.File, block []byte) error {
	h, le := blockHash(j.Block), binary.LittleEndian
	for _, r := range j.Records {
		size := int(r.Length &^ recordHeaders)
		if r.Offset < 0 || size < recordHead+recordChecksum || r.Offset+size > len(block) {
			continue
		}
		record := block[r.Offset : r.Offset+size]
		if le.Uint32(record) != r.Length || le.Uint64(record[4:])&^recordErased != r.Seq {
			continue
		}
		le.PutUint64(record[4:], r.Seq|recordErased)
		contents := record[recordHead : size-recordChecksum]
		clear(contents)
		if r.Length&recordHeaders != 0 { // their length, now 0, is not in the checksum
			contents = contents[4:]
		}
		h.Reset()
		h.Write(record[4:20])
		h.Write(contents)
		le.PutUint64(record[size-recordChecksum:], h.Sum64())
		if _, err := f.WriteAt(record, int64(r.Offset)); err != nil {
			return err
		}
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return os.Remove(filepath.Join(root, journalFile))
}

// redoWipe finishes the block that was being overwritten when a wipe was cut short.
func redoWipe(root string) error {
	var j wipeJournal
	text, err := os.ReadFile(filepath.Join(root, journalFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err = errors.Join(err, json.Unmarshal(text, &j)); err != nil {
		return err
	}
	f, block, err := openBlock(filepath.Join(root, j.Block))
	if err != nil {
		return err
	}
	if f == nil {
		return os.Remove(filepath.Join(root, journalFile))
	}
	defer f.Close()
	return j.apply(root, f, block)
}
