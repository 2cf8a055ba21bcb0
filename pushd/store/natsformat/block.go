package natsformat

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash"
	"path/filepath"
	"strings"
)

// A block is a sequence of records. A record is, little-endian:
//
//	length (4, top bit: has headers) | sequence (8) | time (8) | subject length (2) |
//	subject | header length (4, only with headers) | headers and payload | checksum (8)
const (
	recordHead     = 22
	recordChecksum = 8
	recordMax      = 32 << 20 // the server takes a longer record for damage
	recordHeaders  = 1 << 31

	recordErased    = 1 << 63 // bits of the sequence number
	recordTombstone = 1 << 62
)

// blockHash returns the checksum function of the block at .../NAME/msgs/INDEX.blk.
func blockHash(path string) hash.Hash64 {
	return newHash(streamOf(path) + "-" + strings.TrimSuffix(filepath.Base(path), blockSuffix))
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

// validPrefix returns the offset at which the valid records at the start of a block end.
func validPrefix(block []byte, h hash.Hash64) (end int) {
	for {
		size, valid := readRecord(block[end:], h)
		if !valid {
			return end
		}
		end += size
	}
}

// containsRecord reports whether a valid record starts at any byte of b.
func containsRecord(b []byte, h hash.Hash64) bool {
	for at := range b {
		if _, valid := readRecord(b[at:], h); valid {
			return true
		}
	}
	return false
}

// scanBlock calls visit for each record. It fails with errUnrecognized unless the block consists of
// valid records, which may be followed by zeros or by one record that the server is still writing.
func scanBlock(block []byte, h hash.Hash64, visit func(offset int, record []byte)) error {
	at := 0
	for {
		size, valid := readRecord(block[at:], h)
		if !valid {
			break
		}
		visit(at, block[at:at+size])
		at += size
	}
	written := bytes.TrimRight(block[at:], "\x00")
	if len(written) == 0 || at > 0 && isRecordPrefix(written) && firstDamage(block[at:], h) < 0 {
		return nil
	}
	return fmt.Errorf("byte %d: %w", at, errUnrecognized)
}

// isRecordPrefix reports whether b can be the start of a longer record.
func isRecordPrefix(b []byte) bool {
	if len(b) < recordHead {
		return true
	}
	size := int(binary.LittleEndian.Uint32(b) &^ recordHeaders)
	return len(b) < size && size <= recordMax
}
