package fleet

import (
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	shardBits  = 6
	bucketSize = 8
)

// names is where users and groups are, as far as was asked.
type names struct {
	shards  [1 << shardBits]shard
	waiting atomic.Int64 // bytes of messages that wait for an answer
}

// shard has the names whose hash begins with its number. All is guarded by mu.
type shard struct {
	mu      sync.Mutex
	mask    uint64
	buckets [][bucketSize]name // made with the first name
	victim  uint8
	asked   map[uint64]*question
}

// name is a user or group: 24 bytes. If a bucket is full, one has to be asked for again.
type name struct {
	hash  uint64 // 0: free
	here  uint64 // peers that have it
	known uint64 // peers of which that is known
}

// question is one that peers were asked: whether they have a name.
type question struct {
	left    uint64 // those that have not answered
	waiting []waiting
}

// waiting is a message that goes to those who say yes.
type waiting struct {
	on     uint64 // whose answer it waits for
	fate   uint64
	record []byte
}

func (t *names) init(most int) {
	n := max(1, most>>shardBits/bucketSize)
	for i := range t.shards {
		t.shards[i].mask = 1<<bits.Len(uint(n-1)) - 1
		t.shards[i].asked = map[uint64]*question{}
	}
}

func (t *names) shard(hash uint64) *shard { return &t.shards[hash>>(64-shardBits)] }

// at is the place of a name, a new one if it has none.
func (s *shard) at(hash uint64) *name {
	if n := s.find(hash); n != nil {
		return n
	}
	if s.buckets == nil {
		s.buckets = make([][bucketSize]name, s.mask+1)
	}
	b := &s.buckets[hash&s.mask]
	i := slices.IndexFunc(b[:], func(n name) bool { return n.hash == 0 })
	if i < 0 {
		s.victim++
		i = int(s.victim % bucketSize)
	}
	b[i] = name{hash: hash}
	return &b[i]
}

// find is the place of a name; nil if it has none.
func (s *shard) find(hash uint64) *name {
	if s.buckets == nil {
		return nil
	}
	b := &s.buckets[hash&s.mask]
	for i := range b {
		if b[i].hash == hash {
			return &b[i]
		}
	}
	return nil
}

// note is what a peer says of a name, if that is remembered.
func (s *shard) note(hash, bit uint64, here bool) {
	if n := s.find(hash); n != nil {
		n.here &^= bit
		if here {
			n.here |= bit
		}
	}
}

// forget makes a peer one of which nothing is known.
func (s *shard) forget(bit uint64) {
	for i := range s.buckets {
		for k := range s.buckets[i] {
			n := &s.buckets[i][k]
			n.here, n.known = n.here&^bit, n.known&^bit
		}
	}
}
