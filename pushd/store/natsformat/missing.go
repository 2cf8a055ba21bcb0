package natsformat

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// BlockSizes returns the size of each block of a stream, by its number. The server may be running.
func (f Format) BlockSizes(root, stream string) (map[string]int64, error) {
	files, err := os.ReadDir(filepath.Join(f.StreamsDir(root), stream, blocksDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	sizes := map[string]int64{}
	for _, file := range files {
		number, isBlock := strings.CutSuffix(file.Name(), blockSuffix)
		info, err := file.Info()
		if isBlock && err == nil { // otherwise it was deleted meanwhile
			sizes[number] = info.Size()
		}
	}
	return sizes, nil
}

// HasIndex reports whether a stream has an index file, which may be outdated.
func (f Format) HasIndex(root, stream string) bool {
	_, err := os.Stat(filepath.Join(f.StreamsDir(root), stream, blocksDir, indexFile))
	return err == nil
}

// RemoveIndex makes the server read all blocks of a stream at its next start.
func (f Format) RemoveIndex(root, stream string) error {
	return os.RemoveAll(filepath.Join(f.StreamsDir(root), stream, blocksDir, indexFile))
}

// ReservePositions makes a closed stream continue after last, which must be past its end. It adds a block with
// a tombstone for that position, as the server does when it deletes its newest record.
func (f Format) ReservePositions(root, stream string, last uint64) error {
	blocks, err := f.BlockSizes(root, stream)
	if err != nil {
		return err
	}
	newest := 0
	for name := range blocks {
		number, _ := strconv.Atoi(name) // the server ignores other names too
		newest = max(newest, number)
	}
	path := filepath.Join(f.StreamsDir(root), stream, blocksDir, strconv.Itoa(newest+1)+blockSuffix)
	record := make([]byte, recordHead)
	binary.LittleEndian.PutUint32(record, recordHead+recordChecksum)
	binary.LittleEndian.PutUint64(record[4:], last|recordTombstone)
	binary.LittleEndian.PutUint64(record[12:], uint64(time.Now().UnixNano()))
	h := blockHash(path)
	h.Write(record[4:20])
	record = binary.LittleEndian.AppendUint64(record, h.Sum64())
	return errors.Join(f.RemoveIndex(root, stream), durable.WriteFile(path, record, 0o600))
}
