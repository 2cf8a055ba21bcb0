// Package ticket signs and checks the part of a position that says since when a user has been in a set of groups. So a
// login needs no record in the store.
//
// A ticket has the form SINCE.UNTIL.AFTER.SIGNATURE[.TAGS], in base 36. Each group has a tag, which is a keyed hash of
// the user's and the group's names, and the signature covers all tags. A ticket without TAGS has a fixed size, and proves
// only the whole set. With TAGS, it also proves each group by itself.
package ticket

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"
)

const (
	tagLen       = 6
	signatureLen = 8
	// TagsMax is the number of groups whose tags a position can have.
	TagsMax = 1024
	// shortTags is the number of groups up to which every ticket has the tags.
	shortTags = 4
)

// Claim is what a ticket says.
type Claim struct {
	Since uint64    // the user may read the messages after this position in the store
	Until time.Time // the end of the ticket, which precedes the end of any later revocation
	After int64     // the stamp of the latest revocation that the user has passed; a later one voids the ticket
}

// Ticket is a parsed ticket, which may be forged.
type Ticket struct {
	Claim
	signature, tags string
}

// Parse returns false for a text of another form.
func Parse(text string) (t Ticket, ok bool) {
	parts := strings.SplitN(text, ".", 5)
	if len(parts) < 4 || len(parts[3]) != 1+signatureLen {
		return t, false
	}
	var numbers [3]uint64
	for i := range numbers {
		n, err := strconv.ParseUint(parts[i], 36, 64)
		if err != nil {
			return t, false
		}
		numbers[i] = n
	}
	t = Ticket{Claim: Claim{numbers[0], time.Unix(60*int64(uint32(numbers[1])), 0), int64(numbers[2])}, signature: parts[3]}
	if len(parts) == 5 {
		t.tags = parts[4]
	}
	return t, len(t.tags)%tagLen == 0
}

func (c Claim) String() string {
	return strconv.FormatUint(c.Since, 36) + "." + strconv.FormatInt(c.Until.Unix()/60, 36) + "." + strconv.FormatUint(uint64(c.After), 36)
}

// Short returns the text that every position of a connection carries.
func (t Ticket) Short() string {
	text := t.Claim.String() + "." + t.signature
	if t.tags != "" && t.Rest() == "" {
		text += "." + t.tags
	}
	return text
}

// Rest returns what the full text has after Short, or "".
func (t Ticket) Rest() string {
	if n := len(t.tags) / tagLen; n <= shortTags || n > TagsMax {
		return ""
	}
	return "." + t.tags
}

// Signer keeps the state of its hashes between calls, so only one goroutine may use it. The zero value is ready.
type Signer struct {
	macs map[string]hash.Hash // by key
	buf  []byte
}

// appendSum appends size characters of a keyed hash.
func (s *Signer) appendSum(dst []byte, size int, key string, parts ...string) []byte {
	mac := s.macs[key]
	if mac == nil {
		if s.macs == nil {
			s.macs = map[string]hash.Hash{}
		}
		mac = hmac.New(sha256.New, []byte(key))
		s.macs[key] = mac
	}
	s.buf = s.buf[:0]
	for _, part := range parts {
		s.buf = append(binary.AppendUvarint(s.buf, uint64(len(part))), part...)
	}
	mac.Reset()
	mac.Write(s.buf)
	s.buf = mac.Sum(s.buf[:0])
	const digits = "0123456789abcdefghijklmnopqrstuvwxyz"
	for n := binary.BigEndian.Uint64(s.buf); size > 0; size, n = size-1, n/36 {
		dst = append(dst, digits[n%36])
	}
	return dst
}

func (s *Signer) tag(key, user, group string) string {
	var text [tagLen]byte
	return string(s.appendSum(text[:0], tagLen, key, user, group))
}

func (s *Signer) tags(key, user string, groups []string) string {
	tags := make([]string, len(groups))
	for i, group := range groups {
		tags[i] = s.tag(key, user, group)
	}
	slices.Sort(tags)
	return strings.Join(tags, "")
}

// signature begins with a character that tells most keys apart.
func (s *Signer) signature(key, user string, c Claim, tags string) string {
	return string(s.appendSum([]byte(key[:1]), signatureLen, key, user, c.String(), tags))
}

// Issue returns the ticket for a user's groups. The key begins with a digit or a small letter.
func (s *Signer) Issue(key, user string, c Claim, groups []string) Ticket {
	tags := s.tags(key, user, groups)
	t := Ticket{c, s.signature(key, user, c, tags), tags}
	if len(groups) > TagsMax {
		t.tags = ""
	}
	return t
}

// Proof is a ticket whose signature is right.
type Proof struct {
	Claim
	signer          *Signer
	key, user, tags string
}

// Check verifies a user's ticket with any of the keys. A ticket without tags must be for one of the sets of groups.
func (s *Signer) Check(keys []string, user string, t Ticket, sets ...[]string) (_ Proof, ok bool) {
	for _, key := range keys {
		if key[0] != t.signature[0] {
			continue
		}
		p := Proof{t.Claim, s, key, user, t.tags}
		signs := func() bool { return hmac.Equal([]byte(s.signature(key, user, t.Claim, p.tags)), []byte(t.signature)) }
		if t.tags != "" && signs() {
			return p, true
		}
		for i := 0; t.tags == "" && i < len(sets); i++ {
			if p.tags = s.tags(key, user, sets[i]); signs() {
				return p, true
			}
		}
	}
	return Proof{}, false
}

// Len returns the number of groups.
func (p Proof) Len() int { return len(p.tags) / tagLen }

// Has reports whether the ticket is for a group.
func (p Proof) Has(group string) bool {
	tag := p.signer.tag(p.key, p.user, group)
	_, found := sort.Find(p.Len(), func(i int) int { return strings.Compare(tag, p.tags[i*tagLen:][:tagLen]) })
	return found
}
