package natsformat

import (
	"bytes"
	"errors"
	"hash"
	"os"
	"path/filepath"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// The server must not load a damaged block whose positions it already knows. If the first record is invalid, it lists
// every position from 1 as lost. It also trusts a record's position before it verifies the checksum. Our positions
// are above 10^15, so both exhaust the memory.

// Salvage makes a damaged, closed stream safe to open. Without the index, the server verifies each block, and cuts it
// off at its first invalid record. Salvage therefore removes the invalid records that precede valid ones.
func (f Format) Salvage(root, stream string) error {
	return salvageFolder(filepath.Join(f.StreamsDir(root), stream))
}

// SalvageLogs is Salvage for the damaged Raft logs of a closed replica. The server loads them when it starts.
func (Format) SalvageLogs(root string) (err error) {
	groups, _ := os.ReadDir(raftDir(root, "")) // there are none before the first start
	for _, group := range groups {
		folder := raftDir(root, group.Name())
		if findDamage(folder, true, func() bool { return true }) != nil {
			err = errors.Join(err, salvageFolder(folder))
		}
	}
	return err
}

func salvageFolder(folder string) error {
	err := os.RemoveAll(filepath.Join(folder, blocksDir, indexFile))
	for _, path := range blockPaths(folder) {
		block, readErr := os.ReadFile(path)
		err = errors.Join(err, readErr)
		kept := validRecords(block, blockHash(path))
		if readErr == nil && !bytes.HasPrefix(block, kept) {
			err = errors.Join(err, durable.WriteFile(path, kept, 0o600))
		}
	}
	return err
}

// validRecords returns the valid records before the first unusable length. A search beyond that length could mistake
// a payload for a record.
func validRecords(block []byte, h hash.Hash64) (kept []byte) {
	for {
		size, valid := readRecord(block, h)
		if size == 0 {
			return kept
		}
		if valid {
			kept = append(kept, block[:size]...)
		}
		block = block[size:]
	}
}

// CutOff truncates a block at its first invalid record, as the server is about to do. Call it only while the server
// logs the warning of UnreadableBlock: it holds the block's lock then, and reads the file again afterwards.
func (Format) CutOff(path string) error {
	block, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.Truncate(path, int64(validPrefix(block, blockHash(path))))
}

// streamOf returns the name of the stream or Raft group of a block.
func streamOf(path string) string { return filepath.Base(filepath.Dir(filepath.Dir(path))) }
