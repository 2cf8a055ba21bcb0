package natsformat

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// journalFile, in root, lists the records of one block that are being overwritten.
const journalFile = "wipe.json"

// Wipe overwrites the records of streams that covers selects, and the entries of each Raft group
// before firstNeeded. All of them must be deleted already. It fails at a block that it does not recognize.
//
// JetStream leaves a deleted message in its block until half of the block is deleted. Its own secure
// delete overwrites only a message that still exists, and not the copy in the Raft log. The server may
// be running: it never reads the contents of deleted records again, and their lengths stay the same.
func (f Format) Wipe(ctx context.Context, root string, streams []string, firstNeeded map[string]uint64,
	covers func(stream string, seq uint64, subject, payload []byte) bool) error {
	for _, stream := range streams {
		blocks := filepath.Join(f.StreamsDir(root), stream, blocksDir)
		err := wipeBlocks(ctx, root, blocks, func(seq uint64, subject, payload []byte) bool { return covers(stream, seq, subject, payload) })
		err = errors.Join(err, f.RemoveIndex(root, stream))
		if err != nil {
			return err
		}
	}
	for group, first := range firstNeeded {
		blocks := filepath.Join(raftDir(root, group), blocksDir)
		if err := wipeBlocks(ctx, root, blocks, func(index uint64, _, _ []byte) bool { return index < first }); err != nil {
			return err
		}
	}
	return nil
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

func wipeBlocks(ctx context.Context, root, dir string, covers func(seq uint64, subject, payload []byte) bool) error {
	files, err := os.ReadDir(dir)
	var buffer bytes.Buffer
	for _, f := range files {
		if err == nil && strings.HasSuffix(f.Name(), blockSuffix) {
			err = errors.Join(ctx.Err(), wipeBlock(root, filepath.Join(dir, f.Name()), &buffer, covers))
		}
	}
	if errors.Is(err, fs.ErrNotExist) && len(files) == 0 {
		return nil
	}
	return err
}

// openBlock reads a block into a buffer. It returns no file for a block that the server has deleted.
func openBlock(path string, buffer *bytes.Buffer) (f *os.File, block []byte, err error) {
	if f, err = os.OpenFile(path, os.O_RDWR, 0); errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	} else if err != nil {
		return nil, nil, err
	}
	buffer.Reset()
	if _, err := buffer.ReadFrom(f); err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, buffer.Bytes(), nil
}

func wipeBlock(root, path string, buffer *bytes.Buffer, covers func(seq uint64, subject, payload []byte) bool) error {
	f, block, err := openBlock(path, buffer)
	if f == nil {
		return err
	}
	defer f.Close()
	var j wipeJournal
	le := binary.LittleEndian
	err = scanBlock(block, blockHash(path), func(at int, record []byte) {
		size := len(record)
		length, seq := le.Uint32(record), le.Uint64(record[4:])
		subjectEnd := recordHead + int(le.Uint16(record[20:]))
		body := subjectEnd
		if length&recordHeaders != 0 {
			body = min(body+4+int(le.Uint32(record[body:])), size-recordChecksum)
		}
		if seq&(recordErased|recordTombstone) == 0 && covers(seq, record[recordHead:subjectEnd], record[body:size-recordChecksum]) {
			j.Records = append(j.Records, wipeRecord{at, length, seq})
		}
	})
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if len(j.Records) == 0 {
		return nil
	}
	j.Block, _ = filepath.Rel(root, path) // it is below root
	text, _ := json.Marshal(j)
	if err := durable.WriteFile(filepath.Join(root, journalFile), text, 0o600); err != nil {
		return err
	}
	return writeErased(root, f, j.erase(block))
}

// erase overwrites, in memory, the records that are still at their offsets. It returns them by offset.
func (j *wipeJournal) erase(block []byte) map[int][]byte {
	erased := map[int][]byte{}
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
		erased[r.Offset] = record
	}
	return erased
}

// writeErased writes the result of erase to the block's file, and removes the journal.
func writeErased(root string, f *os.File, erased map[int][]byte) error {
	for offset, record := range erased {
		if _, err := f.WriteAt(record, int64(offset)); err != nil {
			return err
		}
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return os.Remove(filepath.Join(root, journalFile))
}

// FinishWipe finishes the block that was being overwritten when a wipe was cut short.
func (Format) FinishWipe(root string) error {
	var j wipeJournal
	text, err := os.ReadFile(filepath.Join(root, journalFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err = errors.Join(err, json.Unmarshal(text, &j)); err != nil {
		return err
	}
	f, block, err := openBlock(filepath.Join(root, j.Block), new(bytes.Buffer))
	if err != nil {
		return err
	}
	if f == nil {
		return os.Remove(filepath.Join(root, journalFile))
	}
	defer f.Close()
	// A power failure can tear other records too, so one valid record is enough to recognize the block.
	h := blockHash(j.Block)
	recognized := containsRecord(block, h)
	erased := j.erase(block)
	if !recognized && scanBlock(block, h, func(int, []byte) {}) != nil {
		erased = nil // the server can start; the unfinished wipe is repeated, and reports the block
	}
	return writeErased(root, f, erased)
}
