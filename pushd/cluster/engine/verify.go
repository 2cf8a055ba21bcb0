package engine

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/minio/highwayhash"
)

// JetStream skips a record with a wrong checksum when it reads, and after an unclean stop it cuts
// the rest of that block off. It reports neither, and has no call that verifies a stream, so this
// file reads its message blocks. A record is, little-endian:
//
//	length (4, top bit: has headers) | sequence (8) | time (8) | subject length (2) |
//	subject | header length (4, only with headers) | headers and payload | checksum (8)
const (
	recordHead     = 22
	recordChecksum = 8
	recordHeaders  = 1 << 31
)

func streamsDir(storeDir string) string { return filepath.Join(storeDir, "jetstream", "$G", "streams") }

// findDamage returns the first damaged place of each stream below storeDir, by stream name. It
// calls proceed before each block and stops when that returns false. The server may be running.
func findDamage(storeDir string, proceed func() bool) map[string]error {
	found := map[string]error{}
	streams, _ := os.ReadDir(streamsDir(storeDir)) // there are none before the first start
	for _, s := range streams {
		dir := filepath.Join(streamsDir(storeDir), s.Name(), "msgs")
		files, _ := os.ReadDir(dir)
		for _, f := range files {
			index, isBlock := strings.CutSuffix(f.Name(), ".blk")
			if !isBlock {
				continue
			}
			if !proceed() {
				return found
			}
			path, key := filepath.Join(dir, f.Name()), s.Name()+"-"+index
			if verifyFile(path, key) == nil {
				continue
			}
			if err := verifyFile(path, key); err != nil { // the server may have written during the first read
				found[s.Name()] = err
				break
			}
		}
	}
	return found
}

func verifyFile(path, key string) error {
	block, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, syscall.EIO) {
		return nil // deleted meanwhile, or out of descriptors: no sign of damage
	}
	if err != nil {
		return err
	}
	if at := firstDamage(block, key); at >= 0 {
		return fmt.Errorf("%s: the record at byte %d fails its checksum", path, at)
	}
	return nil
}

// firstDamage returns the offset of the first damaged record of a block, or -1. An unfinished
// record at the end is no damage: a write in progress and a power failure both leave one.
func firstDamage(block []byte, key string) int {
	sum := sha256.Sum256([]byte(key))
	h, _ := highwayhash.New64(sum[:]) // fails only for a key of another size
	for at := 0; at < len(block); {
		size, valid := readRecord(block[at:], h)
		if valid {
			at += size
			continue
		}
		if size > 0 && !bytes.Equal(block[at+size-recordChecksum:at+size], make([]byte, recordChecksum)) {
			return at
		}
		for next := at + 1; next < len(block); next++ {
			if _, valid := readRecord(block[next:], h); valid {
				return at
			}
		}
		break
	}
	return -1
}

// readRecord returns the size of the record at the start of b, 0 if b holds no complete record,
// and whether its checksum is right.
func readRecord(b []byte, h hash.Hash64) (size int, valid bool) {
	if len(b) < recordHead+recordChecksum {
		return 0, false
	}
	length := binary.LittleEndian.Uint32(b)
	size = int(length &^ recordHeaders)
	subjectEnd := recordHead + int(binary.LittleEndian.Uint16(b[20:]))
	body := subjectEnd
	if length&recordHeaders != 0 {
		body += 4
	}
	if size > len(b) || body > size-recordChecksum {
		return 0, false
	}
	h.Reset()
	h.Write(b[4:20])
	h.Write(b[recordHead:subjectEnd])
	h.Write(b[body : size-recordChecksum])
	return size, h.Sum64() == binary.LittleEndian.Uint64(b[size-recordChecksum:])
}
