package revocation

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/system/codec"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// An entry is one line of text, in the file and between nodes, so that a damaged entry costs no other. Tabs separate the
// stamp, the end, the effect, the quoted user, the quoted subject, and the CRC-32 of all that.
const lineFields = 6

// AppendLine encodes an entry, with a newline at its end.
func (e *Entry) AppendLine(b []byte) []byte {
	start := len(b)
	for _, n := range [...]int64{e.Stamp, e.Until, int64(e.Effect)} {
		b = append(strconv.AppendInt(b, n, 10), '\t')
	}
	b = append(strconv.AppendQuote(b, e.User), '\t')
	b = append(strconv.AppendQuote(b, e.Subject), '\t')
	return fmt.Appendf(b, "%08x\n", crc32.ChecksumIEEE(b[start:]))
}

// ParseLine decodes a line of AppendLine. ok is false if the line is damaged or incomplete.
func ParseLine(line []byte) (e Entry, ok bool) {
	text, whole := bytes.CutSuffix(line, []byte("\n"))
	fields := bytes.Split(text, []byte("\t"))
	if !whole || len(fields) != lineFields {
		return e, false
	}
	sum, err := strconv.ParseUint(string(fields[5]), 16, 32)
	if err != nil || uint32(sum) != crc32.ChecksumIEEE(text[:len(text)-len(fields[5])]) {
		return e, false
	}
	var errs [5]error
	var effect uint64
	e.Stamp, errs[0] = strconv.ParseInt(string(fields[0]), 10, 64)
	e.Until, errs[1] = strconv.ParseInt(string(fields[1]), 10, 64)
	effect, errs[2] = strconv.ParseUint(string(fields[2]), 10, 8)
	e.User, errs[3] = strconv.Unquote(string(fields[3]))
	e.Subject, errs[4] = strconv.Unquote(string(fields[4]))
	e.Effect = Effect(effect)
	return e, errs == [5]error{}
}

// hash is the same on all nodes.
func (e *Entry) hash() uint64 {
	var buffer [128]byte
	b := codec.AppendBytes(codec.AppendBytes(buffer[:0], e.User), e.Subject)
	b = binary.AppendVarint(binary.AppendVarint(append(b, byte(e.Effect)), e.Until), e.Stamp)
	h := store.Hash(b)
	h = (h ^ h>>32) * 0x9e3779b97f4a7c15 // the low bits of FNV depend on too little for a XOR of many hashes
	return h ^ h>>29
}
