package tlsrecord

import (
	"crypto/rand"
	"fmt"
	"testing"
)

// What it costs to seal a message when its connection's AEAD is kept, and when
// it is made again.
func BenchmarkAEAD(b *testing.B) {
	for _, n := range []int{200, 1400, 16000} {
		for i := range suites {
			for _, conns := range []int{1, 4096} {
				b.Run(fmt.Sprintf("%s/%dB/%dconns", []string{"AES128", "AES256", "ChaCha20"}[i], n, conns), func(b *testing.B) {
					hs := make([]half, conns)
					for j := range hs {
						var s [48]byte
						rand.Read(s[:])
						if err := hs[j].start(&suites[i], s[:suites[i].secretLen]); err != nil {
							b.Fatal(err)
						}
					}
					buf := make([]byte, n, n+16)
					c := new(Ciphers)
					b.ReportAllocs()
					k := 0
					for b.Loop() {
						h := &hs[k%conns]
						k++
						a, _ := c.of(h, uint8(i+1))
						a.Seal(buf[:0], c.take(h), buf[:n], nil)
					}
				})
			}
		}
	}
}
