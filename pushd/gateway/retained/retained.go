// Package retained keeps the last value of groups for their new subscribers. Every node has all values, so a join
// waits for nothing and a crash loses none. The values are in memory, and a File also keeps some on disk.
package retained

import (
	"bytes"
	"cmp"
	"container/list"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Value is the last retained message of a group.
type Value struct {
	Group   string
	Tail    []byte // of its frame, never changed; nil if the value was cleared
	Stamp   int64  // when it was published, in µs since 1970; decides between the copies of two nodes
	Expires time.Time
}

// entryCost is added to the bytes of a value for its bookkeeping.
const entryCost = 192

func (v *Value) cost() int64 { return int64(len(v.Group) + len(v.Tail) + entryCost) }

func (v *Value) expired(now time.Time) bool { return !now.Before(v.Expires) }

func (v *Value) live(now time.Time) bool { return v.Tail != nil && !v.expired(now) }

// Store is the values of a node. It is safe for concurrent use.
type Store struct {
	// Deleted reports whether a back end has deleted a message that was published at a time, in ms since 1970. It may be
	// nil, and must be set before the store is shared.
	Deleted func(tail []byte, at int64) bool

	file     *File // may be nil
	bytesMax *knob.Int
	bytes    atomic.Int64
	evicted  atomic.Uint64
	changes  handover.Changes

	mu      sync.RWMutex
	groups  map[string]*entry
	values  list.List  // of *entry with a tail, the oldest first
	cleared list.List  // of *entry without a tail, the oldest first
	expiry  expiryHeap // of all entries
}

// New returns an empty store that holds at most bytesMax.
func New(bytesMax *knob.Int) *Store {
	return &Store{bytesMax: bytesMax, groups: map[string]*entry{}}
}

// Get returns the value of a group.
func (s *Store) Get(group string) (Value, bool) {
	if s.bytes.Load() == 0 {
		return Value{}, false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if e := s.groups[group]; e != nil && e.live(time.Now()) && (s.Deleted == nil || !s.Deleted(e.Tail, e.Stamp/1000)) {
		return e.Value, true
	}
	return Value{}, false
}

// Set stores the value of a message that has just arrived. The order of arrival decides, whatever the clocks say.
func (s *Store) Set(v Value) {
	s.mu.Lock()
	if e := s.groups[v.Group]; e != nil {
		v.Stamp = max(v.Stamp, e.Stamp+1)
	}
	s.put(v)
	s.mu.Unlock()
	s.file.append(&v)
}

// All returns the cleared values, which must replace other nodes' copies too, and then the others, the oldest first.
func (s *Store) All() (all []*Value) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, order := range []*list.List{&s.cleared, &s.values} {
		for e := order.Front(); e != nil; e = e.Next() {
			all = append(all, &e.Value.(*entry).Value)
		}
	}
	return all
}

// Evicted returns the number of values that the limit has discarded before they expired.
func (s *Store) Evicted() uint64 { return s.evicted.Load() }

// AddEvicted adds the count of the previous process in an upgrade.
func (s *Store) AddEvicted(n uint64) { s.evicted.Add(n) }

// valueRecord is a value for another node or a successor process.
//
//handover:record
type valueRecord struct {
	group   string `handover:"1"`
	tail    []byte `handover:"2"`
	stamp   int64  `handover:"3"`
	expires int64  `handover:"4"` // ms since 1970
	removed bool   `handover:"5"` // only for a successor process
}

// Append encodes a value for Merge on another node.
func (v *Value) Append(e handover.Enc) handover.Enc {
	saved := valueRecord{group: v.Group, tail: v.Tail, stamp: v.Stamp, expires: v.Expires.UnixMilli()}
	saved.Append(&e)
	return e
}

func decode(record []byte) (v Value, removed bool, err error) {
	var saved valueRecord
	err = saved.Decode(record)
	v = Value{Group: saved.group, Tail: bytes.Clone(saved.tail), Stamp: saved.stamp, Expires: time.UnixMilli(saved.expires)}
	return v, saved.removed, err
}

// Merge copies an encoded value, unless the store has a newer one. With equal stamps the content decides, so
// that all nodes choose the same value.
func (s *Store) Merge(record []byte) (copied bool, err error) {
	v, _, err := decode(record)
	if err != nil {
		return false, err
	}
	s.mu.Lock()
	e := s.groups[v.Group]
	copied = e == nil || cmp.Or(cmp.Compare(e.Stamp, v.Stamp), bytes.Compare(e.Tail, v.Tail)) < 0
	if copied {
		s.put(v)
	}
	s.mu.Unlock()
	if copied {
		s.file.append(&v)
	}
	return copied, nil
}
