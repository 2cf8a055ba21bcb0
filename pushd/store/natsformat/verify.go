package natsformat

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// FindDamage describes the damage of each stream below root, by stream name. Further damage changes the text. It
// calls proceed before each block, and skips the rest of the stream when that returns false. The server may be running.
//
// JetStream skips a record with a wrong checksum when it reads, and after an unclean stop it cuts
// the rest of that block off. It reports neither, and has no call that verifies a running stream.
//
// The end of a replica's newest block may hold anything after a power failure, because Raft writes it again.
func (f Format) FindDamage(root string, replica bool, proceed func() bool) map[string]error {
	found := map[string]error{}
	streams, _ := os.ReadDir(f.StreamsDir(root)) // there are none before the first start
	for _, s := range streams {
		if err := findDamage(filepath.Join(f.StreamsDir(root), s.Name()), replica, proceed); err != nil {
			found[s.Name()] = err
		}
	}
	return found
}

// VerifyBlock returns the stream of a block, and the damage of its complete records. The server may be running.
func (Format) VerifyBlock(path string) (stream string, damage error) {
	var buffer bytes.Buffer
	for range 2 { // the server may have written during the first read
		if _, damage = verifyFile(path, &buffer, func([]byte) bool { return true }); damage == nil {
			break
		}
	}
	return filepath.Base(filepath.Dir(filepath.Dir(path))), damage
}

// findDamage is FindDamage for the folder of one stream or Raft group.
func findDamage(folder string, replica bool, proceed func() bool) error {
	paths := blockPaths(folder)
	var first error
	var buffer bytes.Buffer // a new one for each block would cause many garbage collections
	total, unsafe := 0, false
	for i, path := range paths {
		if !proceed() {
			break
		}
		harmless := func(tail []byte) bool { return i == len(paths)-1 && (replica || isRecordPrefix(tail)) }
		if _, err := verifyFile(path, &buffer, harmless); err == nil {
			continue
		}
		size, err := verifyFile(path, &buffer, harmless) // the server may have written during the first read
		first = cmp.Or(first, err)
		total += size
		unsafe = unsafe || Format{}.NeedsSalvage(err)
	}
	if first == nil {
		return nil
	}
	err := fmt.Errorf("%w (%d bytes of the stream are damaged)", first, total)
	if unsafe {
		return unsafeToLoad{err}
	}
	return err
}

// unsafeToLoad marks a finding for NeedsSalvage.
type unsafeToLoad struct{ error }

// NeedsSalvage reports whether a finding of FindDamage could exhaust the memory of a server that loads the block.
func (Format) NeedsSalvage(finding error) bool { return errors.As(finding, new(unsafeToLoad)) }

// isSafeToLoad reports whether each invalid record has a usable length, and the position after that of the record before it.
func isSafeToLoad(block []byte, h hash.Hash64) bool {
	for previous := uint64(0); len(block) > 0; {
		size, valid := readRecord(block, h)
		if size == 0 {
			return false
		}
		position := binary.LittleEndian.Uint64(block[4:]) &^ recordErased
		if !valid && position != previous+1 {
			return false
		}
		if position&recordTombstone == 0 {
			previous = position
		}
		block = block[size:]
	}
	return true
}

// blockPaths returns the blocks in the folder of a stream or Raft group, oldest first.
func blockPaths(folder string) (paths []string) {
	dir := filepath.Join(folder, blocksDir)
	files, _ := os.ReadDir(dir) // the engine's checkpoint reveals a missing directory
	for _, file := range files {
		if strings.HasSuffix(file.Name(), blockSuffix) {
			paths = append(paths, filepath.Join(dir, file.Name()))
		}
	}
	slices.SortStableFunc(paths, func(a, b string) int { return len(a) - len(b) })
	return paths
}

// verifyFile returns the number of damaged bytes in a block, and their first place. harmless judges the bytes after
// the last complete record.
func verifyFile(path string, buffer *bytes.Buffer, harmless func(tail []byte) bool) (int, error) {
	block, err := readFile(path, buffer)
	if err != nil && !errors.Is(err, syscall.EIO) {
		return 0, nil // deleted meanwhile, or out of descriptors: no sign of damage
	}
	if err != nil {
		return max(1, len(block)), err
	}
	h := blockHash(path)
	at := validPrefix(block, h)
	tail := block[at:]
	if len(tail) == 0 || harmless(tail) && firstDamage(tail, h) < 0 {
		return 0, nil
	}
	err = fmt.Errorf("%s: the record at byte %d fails its checksum", path, at)
	if !isSafeToLoad(block, h) {
		err = unsafeToLoad{err}
	}
	return invalidBytes(tail, h), err
}

// readFile is os.ReadFile into a buffer.
func readFile(path string, buffer *bytes.Buffer) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	buffer.Reset()
	_, err = buffer.ReadFrom(f)
	return slices.Clip(buffer.Bytes()), err
}

// invalidBytes counts the bytes that are not part of a valid record.
func invalidBytes(b []byte, h hash.Hash64) (n int) {
	for len(b) > 0 {
		size, valid := readRecord(b, h)
		if !valid {
			size = 1
			n++
		}
		b = b[size:]
	}
	return n
}

// firstDamage returns the offset of the first damaged record of a block, or -1. An unfinished
// record at the end is no damage: a write in progress and a power failure both leave one.
func firstDamage(block []byte, h hash.Hash64) int {
	for at := 0; at < len(block); {
		size, valid := readRecord(block[at:], h)
		if valid {
			at += size
			continue
		}
		if size > 0 && !bytes.Equal(block[at+size-recordChecksum:at+size], make([]byte, recordChecksum)) {
			return at
		}
		if containsRecord(block[at+1:], h) {
			return at
		}
		break
	}
	return -1
}
