package router

import (
	"encoding/binary"
)

// slot is a place in a shard's hash table: open addressing with linear
// probing, at most three quarters full. user 0 is an empty slot.
type slot struct {
	tag  uint32 // low half of the name's hash
	user uint32
}

// find returns a user's slot and record; record 0 when there is none.
func (s *shard) find(tag uint32, name []byte) (at, u uint32) {
	for at = tag & s.mask; ; at = (at + 1) & s.mask {
		e := &s.table[at]
		if e.user == 0 {
			return at, 0
		}
		if e.tag == tag && s.named(&s.users[e.user], name) {
			return at, e.user
		}
	}
}

// insert makes a record for a name that is not in the table; 0 when full.
func (s *shard) insert(tag uint32, name []byte) uint32 {
	if s.userFree.Live()+1 > (s.mask+1)/4*3 && !s.grow() {
		return 0
	}
	u := s.userFree.Take(len(s.users), func(i uint32) *uint32 { return &s.users[i].more })
	if u == 0 {
		return 0
	}
	s.users[u] = user{}
	if !s.setName(&s.users[u], name) {
		s.userFree.Give(u, &s.users[u].more)
		return 0
	}
	s.place(tag, u)
	if s.r.known != nil {
		s.r.known(false, name, true)
	}
	return u
}

func (s *shard) place(tag, u uint32) {
	at := tag & s.mask
	for s.table[at].user != 0 {
		at = (at + 1) & s.mask
	}
	s.table[at] = slot{tag, u}
}

// grow doubles the table where it lies. The copy on the heap lives only for
// the call and holds no pointers.
func (s *shard) grow() bool {
	size := s.mask + 1
	if int(size)*2 > len(s.table) {
		return false
	}
	old := make([]slot, size)
	copy(old, s.table)
	clear(s.table[:size])
	s.mask = size*2 - 1
	for _, e := range old {
		if e.user != 0 {
			s.place(e.tag, e.user)
		}
	}
	return true
}

// remove deletes a user's record. It closes the gap in the table by shifting
// back what was displaced over it (Knuth, volume 3, 6.4, algorithm R), so that
// no tombstones pile up.
func (s *shard) remove(u uint32) {
	name := s.appendName(nil, &s.users[u])
	_, tag := s.r.lookup(name)
	gap, _ := s.find(tag, name)
	for at := (gap + 1) & s.mask; s.table[at].user != 0; at = (at + 1) & s.mask {
		home := s.table[at].tag & s.mask
		if (at-home)&s.mask >= (at-gap)&s.mask {
			s.table[gap] = s.table[at]
			gap = at
		}
	}
	s.table[gap] = slot{}
	s.freeName(&s.users[u])
	s.userFree.Give(u, &s.users[u].more)
	if s.r.known != nil {
		s.r.known(false, name, false)
	}
}

// A name lies in 16 bytes of the record: its length, then up to 15 bytes. Of a
// longer one 11 bytes, and the rest in a chain of blocks.
const (
	nameSize   = 16
	nameInline = nameSize - 1
	namePrefix = nameSize - 5
)

// block is a piece of a long name.
type block struct {
	next uint32
	text [28]byte
}

func (u *user) chain() uint32 { return binary.LittleEndian.Uint32(u.name[nameSize-4:]) }

// named tells whether the record has this name.
func (s *shard) named(u *user, name []byte) bool {
	n := int(u.name[0])
	if n != len(name) {
		return false
	}
	if n <= nameInline {
		return string(u.name[1:1+n]) == string(name)
	}
	if string(u.name[1:1+namePrefix]) != string(name[:namePrefix]) {
		return false
	}
	name = name[namePrefix:]
	for b := u.chain(); len(name) > 0; {
		k := &s.blocks[b]
		n := min(len(name), len(k.text))
		if string(k.text[:n]) != string(name[:n]) {
			return false
		}
		b, name = k.next, name[n:]
	}
	return true
}

// setName fills a zeroed record's name; false when there are no blocks left.
func (s *shard) setName(u *user, name []byte) bool {
	u.name[0] = byte(len(name))
	if len(name) <= nameInline {
		copy(u.name[1:], name)
		return true
	}
	copy(u.name[1:1+namePrefix], name)
	name = name[namePrefix:]
	var text block
	end := len(name)
	for end > 0 { // from the end, so that each block knows the next
		start := (end - 1) / len(text.text) * len(text.text)
		b := s.blkFree.Take(len(s.blocks), func(i uint32) *uint32 { return &s.blocks[i].next })
		if b == 0 {
			binary.LittleEndian.PutUint32(u.name[nameSize-4:], text.next)
			s.freeName(u)
			return false
		}
		text = block{next: text.next}
		copy(text.text[:], name[start:end])
		s.blocks[b] = text
		text.next = b
		end = start
	}
	binary.LittleEndian.PutUint32(u.name[nameSize-4:], text.next)
	return true
}

func (s *shard) appendName(dst []byte, u *user) []byte {
	n := int(u.name[0])
	if n <= nameInline {
		return append(dst, u.name[1:1+n]...)
	}
	dst = append(dst, u.name[1:1+namePrefix]...)
	n -= namePrefix
	for b := u.chain(); n > 0; b = s.blocks[b].next {
		k := min(n, len(s.blocks[b].text))
		dst = append(dst, s.blocks[b].text[:k]...)
		n -= k
	}
	return dst
}

// freeName gives a name's blocks back.
func (s *shard) freeName(u *user) {
	if int(u.name[0]) <= nameInline {
		return
	}
	for b := u.chain(); b != 0; {
		next := s.blocks[b].next
		s.blkFree.Give(b, &s.blocks[b].next)
		b = next
	}
	u.name[0] = 0
}
