package tlsrecord

import (
	"bytes"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// A client's behaviour is a list of steps of three bytes: what, and two
// arguments. All that crypto/tls and a State see is compared after each piece
// that arrives: the data, the answers on the wire to the byte, and the end.
func behave(t testing.TB, suite uint16, steps []byte, cut func(n int) int) {
	p := handshake(t, suite, nil)
	var rest, all []byte
	for ; len(steps) >= 3; steps = steps[3:] {
		sent, strict := p.say(t, steps[0], int(steps[1]), int(steps[2]))
		for len(sent) > 0 {
			n := min(max(1, cut(len(sent))), len(sent))
			piece := sent[:n]
			sent = sent[n:]
			got, out, err := p.ours(piece, &rest)
			want, wantOut, wantErr := p.reference(slices.Clone(piece))
			all = append(all, got...)
			if !bytes.Equal(got, want) {
				t.Fatalf("step %v: read %q, crypto/tls %q", steps[:3], got, want)
			}
			if strict && err != nil {
				return // where RFC 8446 is stricter than crypto/tls
			}
			if end(err) != end(wantErr) {
				t.Fatalf("step %v: ends with %v, crypto/tls with %v", steps[:3], err, wantErr)
			}
			if !bytes.Equal(out, wantOut) {
				t.Fatalf("step %v: answers %x, crypto/tls %x", steps[:3], out, wantOut)
			}
			if err != nil {
				return
			}
			p.hear(t, out)
		}
		if strict && len(rest) == 0 { // else it is within what was damaged
			t.Fatalf("step %v: goes on after what is forbidden", steps[:3])
		}
	}
	// Whatever has happened, both still say the same.
	out, err := p.s.Seal(p.c, nil, all)
	if err != nil {
		t.Fatal(err)
	}
	p.wire.out = nil
	if _, err := p.server.Write(all); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(out, p.wire.out) {
		t.Fatalf("seals %d bytes otherwise than crypto/tls", len(all))
	}
	p.hear(t, out)
}

// hear has the client read an answer.
func (p *pair) hear(t testing.TB, out []byte) {
	p.client.idle = 0 // a server may have nothing to say but answers
	if _, n, err := p.client.Open(p.c, slices.Clone(out)); err != nil || n != len(out) {
		t.Fatalf("the client understands %d bytes of %d: %v", n, len(out), err)
	}
}

// say is one step of the client. strict tells that the State must refuse it,
// and crypto/tls need not, or in other words.
func (p *pair) say(t testing.TB, what byte, a, b int) (sent []byte, strict bool) {
	s := &p.client
	record := func(typ byte, padding int, content ...byte) {
		content = slices.Clip(content)
		if padding > 0 {
			// The type is the last byte that is not 0, and record adds one.
			content = append(append(content, typ), make([]byte, padding-1)...)
			typ = 0
		}
		var err error
		if sent, err = s.record(p.c, sent, typ, content); err != nil {
			t.Fatal(err)
		}
	}
	update := []byte{typeKeyUpdate, 0, 0, 1, byte(a & 1)}
	const kinds = 16
	switch what % kinds {
	case 0, 1, 2, 3: // data
		record(typeData, 0, bytes.Repeat([]byte{byte(a)}, a*b%contentMax+1)...)
	case 4: // padded
		record(typeData, b+1, bytes.Repeat([]byte{byte(a)}, a)...)
	case 5: // nothing
		record(typeData, b)
	case 6:
		sent = []byte{typeChangeCipherSpec, 3, 3, 0, 1, 1}
	case 7: // new keys, in pieces
		cut := b % 5
		if cut > 0 {
			record(typeHandshake, 0, update[:cut]...)
		}
		record(typeHandshake, b, update[cut:]...)
		if err := p.c.next(&s.out, s.suite); err != nil {
			t.Fatal(err)
		}
	case 8:
		record(typeAlert, 0, 1, byte(userCanceled))
	case 9: // an alert, also the end
		record(typeAlert, 0, byte(a), byte(b))
	case 10: // something within a KeyUpdate
		record(typeHandshake, 0, update[:1+b%4]...)
		record(typeData, 0, 'x')
	case 11: // damaged
		record(typeData, 0, make([]byte, a)...)
		sent[b%len(sent)] ^= 1 << (a % 8)
	case 12: // too large, or as large as may be
		record(typeData, 0, make([]byte, contentMax-1+b%4)...)
	case 13: // anything
		typ := byte(a)
		if typ == typeHandshake || typ == typeChangeCipherSpec {
			strict = true
		}
		record(typ, 0, byte(b), 2, 3)
		if typ == typeHandshake && byte(b) == typeKeyUpdate {
			record(typ, 0, 1) // of a wrong size
		}
	case 14: // not encrypted
		strict = a == typeChangeCipherSpec
		sent = append([]byte{byte(a), 3, byte(3 + b%2), 0, 4}, "abcd"...)
	case 15: // two messages across a change of keys, or one that is malformed
		strict = true
		if b%2 == 0 {
			record(typeHandshake, 0, append(update, update...)...)
		} else {
			record(typeHandshake, 0, typeKeyUpdate, 0, 0, 1, 2)
		}
	}
	return sent, strict
}

func TestAsCryptoTLS(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite uint16) {
		rapid.Check(t, func(t *rapid.T) {
			steps := rapid.SliceOfN(rapid.Byte(), 3, 90).Draw(t, "steps")
			largest := rapid.SampledFrom([]int{1, 7, 100, 1 << 15}).Draw(t, "largest")
			if len(steps) > 12 && largest == 1 {
				steps = steps[:12]
			}
			at := 0
			behave(rapidTB{TB: nil, T: t}, suite, steps, func(n int) int {
				at++
				return 1 + at*7919%largest
			})
		})
	})
}

// rapidTB lets what is written for testing.TB fail a rapid.T.
type rapidTB struct {
	testing.TB
	T *rapid.T
}

func (r rapidTB) Helper()                   { r.T.Helper() }
func (r rapidTB) Fatal(args ...any)         { r.T.Fatal(args...) }
func (r rapidTB) Fatalf(f string, a ...any) { r.T.Fatalf(f, a...) }

func FuzzAsCryptoTLS(f *testing.F) {
	for what := byte(0); what < 16; what++ {
		f.Add([]byte{what, 3, 2, 0, 9, 9}, byte(what), byte(3))
	}
	f.Fuzz(func(t *testing.T, steps []byte, suite, cut byte) {
		if len(steps) > 150 {
			return
		}
		behave(t, suites[int(suite)%len(suites)].id, steps, func(n int) int { return n/20 + int(cut) })
	})
}
