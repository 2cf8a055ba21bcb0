//go:build integration

package natsformat

import (
	"bytes"
	"testing"
)

func TestEveryFlippedBitIsFound(t *testing.T) {
	s := writeSample(t)
	b, h := s.block, blockHash(s.path)
	record := bytes.Index(b, []byte("s.xmessage!")) - recordHead // 41 bytes, without headers
	for bit := record * 8; bit < (record+41)*8; bit++ {
		if bit/8 == record+20 { // JetStream's checksum does not cover the length of the subject
			continue
		}
		b[bit/8] ^= 1 << (bit % 8)
		if at := firstDamage(b, h); at != record {
			t.Errorf("bit %d of the record at %d: damage at %d", bit-record*8, record, at)
		}
		offset := bit/8 - record
		inPosition, inContents := offset >= 4 && offset < 11, offset >= recordHead
		if safe := isSafeToLoad(b, h); inPosition && safe || inContents && !safe {
			t.Errorf("bit %d of the record: safe to load = %t", bit-record*8, safe)
		}
		b[bit/8] ^= 1 << (bit % 8)
	}
	for cut := record; cut < record+32; cut++ {
		if firstDamage(b[:cut], h) >= 0 || firstDamage(append(b[:cut:cut], make([]byte, 100)...), h) >= 0 {
			t.Errorf("a write that ends at byte %d counts as damage", cut)
		}
	}
}
