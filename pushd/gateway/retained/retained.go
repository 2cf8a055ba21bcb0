// Package retained keeps the last value of groups for their new subscribers. Every node has all values, so a join
// waits for nothing and a crash loses none. The values are in memory only.
package retained

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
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

// Store is the values of a node. It is safe for concurrent use.
type Store struct {
	bytesMax *knob.Int
	bytes    atomic.Int64

	mu     sync.RWMutex
	groups map[string]*list.Element
	order  list.List // of *Value, the oldest first
}

// New returns an empty store, which evicts the oldest values beyond bytesMax.
func New(bytesMax *knob.Int) *Store {
	return &Store{bytesMax: bytesMax, groups: map[string]*list.Element{}}
}

// Get returns the value of a group.
func (s *Store) Get(group string) (Value, bool) {
	if s.bytes.Load() == 0 {
		return Value{}, false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if e := s.groups[group]; e != nil {
		if v := e.Value.(*Value); v.Tail != nil && time.Now().Before(v.Expires) {
			return *v, true
		}
	}
	return Value{}, false
}

// Set stores the value of a message that has just arrived. The order of arrival decides, whatever the clocks say.
func (s *Store) Set(v Value) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.groups[v.Group]; e != nil {
		v.Stamp = max(v.Stamp, e.Value.(*Value).Stamp+1)
	}
	s.put(&v)
}

func (s *Store) put(v *Value) {
	if e := s.groups[v.Group]; e != nil {
		s.remove(e)
	}
	s.groups[v.Group] = s.order.PushBack(v)
	s.bytes.Add(v.cost())
	now := time.Now()
	for e := s.order.Front(); e != nil && (s.bytes.Load() > s.bytesMax.Get() || now.After(e.Value.(*Value).Expires)); e = s.order.Front() {
		s.remove(e)
	}
}

func (s *Store) remove(e *list.Element) {
	v := s.order.Remove(e).(*Value)
	delete(s.groups, v.Group)
	s.bytes.Add(-v.cost())
}

// All returns the values, the oldest first. It includes cleared values, which must replace other nodes' copies too.
func (s *Store) All() (all []*Value) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for e := s.order.Front(); e != nil; e = e.Next() {
		all = append(all, e.Value.(*Value))
	}
	return all
}

// Fields of a record.
const (
	fieldGroup = iota + 1
	fieldTail
	fieldStamp
	fieldExpires // ms since 1970
)

// Append encodes a value for Merge on another node, or in a successor process.
func (v *Value) Append(e handover.Enc) handover.Enc {
	e.Text(fieldGroup, v.Group)
	e.Bytes(fieldTail, v.Tail)
	e.Int(fieldStamp, v.Stamp)
	e.Int(fieldExpires, v.Expires.UnixMilli())
	return e
}

// Merge copies an encoded value, unless the store has a newer one.
func (s *Store) Merge(record []byte) error {
	var v Value
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case fieldGroup:
			v.Group = f.Text()
		case fieldTail:
			v.Tail = append([]byte(nil), f.Raw...)
		case fieldStamp:
			v.Stamp = f.Int()
		case fieldExpires:
			v.Expires = time.UnixMilli(f.Int())
		default:
			f.Skip()
		}
	}
	if f.Err != nil {
		return f.Err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.groups[v.Group]; e == nil || e.Value.(*Value).Stamp < v.Stamp {
		s.put(&v)
	}
	return nil
}
