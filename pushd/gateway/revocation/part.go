package revocation

import (
	"encoding/binary"
	"strings"
	"sync"

	"github.com/tidwall/btree"
)

// part has the entries of the buckets that belong to it, in the order of their bucket, subject and user. All entries
// about one name are neighbors, and so are its subjects with a common prefix.
type part struct {
	mu      sync.RWMutex
	entries btree.Set[packed]
	digest  uint64 // the XOR of the entries' hashes
}

// packed is an entry in one allocation: its key, Until unless that is 0, and a trailer with Stamp, the length of the
// subject, the quota, the effect, and whether there is an Until.
type packed string

const (
	bucketBytes  = 8
	trailerBytes = 8 + 2 + 2 + 1 + 1
	// subjectMax is the longest subject that an entry can have. Names and IDs are far shorter.
	subjectMax = 1<<16 - 1
	// packedOverhead is about what an entry costs in the tree, and by the rounding of its allocation.
	packedOverhead = 32
)

func appendPrefix(b []byte, bucket uint64, subject string) []byte {
	return append(binary.BigEndian.AppendUint64(b, bucket), subject...)
}

func appendKey(b []byte, bucket uint64, subject, user string) []byte {
	return append(append(append(appendPrefix(b, bucket, subject), 0), user...), 0)
}

func (e *Entry) pack() packed {
	var buffer [256]byte
	b, hasUntil := appendKey(buffer[:0], e.bucket(), e.Subject, e.User), byte(0)
	if e.Until != 0 {
		b, hasUntil = binary.BigEndian.AppendUint64(b, uint64(e.Until)), 1
	}
	b = binary.BigEndian.AppendUint64(b, uint64(e.Stamp))
	b = binary.BigEndian.AppendUint16(b, uint16(len(e.Subject)))
	b = binary.BigEndian.AppendUint16(b, e.quota)
	return packed(append(b, byte(e.Effect), hasUntil))
}

// unpack returns an entry whose strings are parts of p.
func (p packed) unpack() Entry {
	end := len(p) - trailerBytes
	trailer := []byte(p[end:])
	e := Entry{Stamp: int64(binary.BigEndian.Uint64(trailer)), quota: binary.BigEndian.Uint16(trailer[10:]), Effect: Effect(trailer[12])}
	if trailer[13] == 1 {
		end -= 8
		e.Until = int64(binary.BigEndian.Uint64([]byte(p[end:][:8])))
	}
	subjectEnd := bucketBytes + int(binary.BigEndian.Uint16(trailer[8:]))
	e.Subject, e.User = string(p[bucketBytes:subjectEnd]), string(p[subjectEnd+1:end-1])
	return e
}

// cost returns the memory that the entry takes in a part.
func (p packed) cost() int64 { return int64(len(p)) + packedOverhead }

// ascend yields the entries from a key on, as long as their keys have a prefix. The caller holds p.mu.
func (p *part) ascend(from, prefix string, yield func(Entry) bool) {
	p.entries.Ascend(packed(from), func(item packed) bool {
		return strings.HasPrefix(string(item), prefix) && yield(item.unpack())
	})
}

// find returns the entry about a user and a subject. The caller holds p.mu.
func (p *part) find(bucket uint64, user, subject string) (found Entry, ok bool) {
	var buffer [256]byte
	key := string(appendKey(buffer[:0], bucket, subject, user))
	p.ascend(key, key, func(e Entry) bool {
		if e.User == user && e.Subject == subject { // with zero bytes in it, one key can be the prefix of another
			found, ok = e, true
		}
		return !ok
	})
	return found, ok
}

// appendEntries appends the entries for which a function is true. The caller holds p.mu or Record.mu.
func (p *part) appendEntries(to []Entry, which func(*Entry) bool) []Entry {
	var e Entry
	p.entries.Scan(func(item packed) bool {
		if e = item.unpack(); which(&e) {
			to = append(to, e)
		}
		return true
	})
	return to
}

// appendLines appends the entries from one on, until b has at least size bytes. It returns the next entry, or "".
func (p *part) appendLines(b []byte, from packed, size int) (_ []byte, next packed) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	p.entries.Ascend(from, func(item packed) bool {
		if len(b) >= size {
			next = item
			return false
		}
		b = new(item.unpack()).AppendLine(b)
		return true
	})
	return b, next
}
