package retained

import (
	"cmp"
	"container/heap"
	"container/list"
	"time"
)

// entry is a value with its places in the eviction orders. The Value never changes.
type entry struct {
	Value
	element *list.Element
	index   int // in Store.expiry
}

// put replaces the value of a group, and then enforces the limit.
func (s *Store) put(v Value) {
	now, limit := time.Now(), s.bytesMax.Get()
	if old := s.groups[v.Group]; old != nil {
		s.remove(old)
	}
	if v.cost() > limit && v.live(now) { // evicting other values would not help
		s.evicted.Add(1)
		v.Tail = nil
	}
	s.add(&entry{Value: v})
	s.evict(now, limit)
	// Other expired entries stay while there is space, because they keep Merge from accepting an older value.
	for _, order := range []*list.List{&s.cleared, &s.values} {
		for order.Len() > 0 && oldest(order).expired(now) {
			s.remove(oldest(order))
		}
	}
}

func (s *Store) evict(now time.Time, limit int64) {
	for s.bytes.Load() > limit {
		e := s.nextToEvict(now)
		if e.live(now) {
			s.evicted.Add(1)
		}
		s.remove(e)
	}
}

// nextToEvict prefers the entries that no subscriber would receive. The store must not be empty.
func (s *Store) nextToEvict(now time.Time) *entry {
	if s.expiry[0].expired(now) {
		return s.expiry[0]
	}
	return cmp.Or(oldest(&s.cleared), oldest(&s.values))
}

func oldest(order *list.List) *entry {
	if order.Len() == 0 {
		return nil
	}
	return order.Front().Value.(*entry)
}

func (s *Store) orderOf(e *entry) *list.List {
	if e.Tail == nil {
		return &s.cleared
	}
	return &s.values
}

func (s *Store) add(e *entry) {
	s.changes.Note(e.Group)
	s.groups[e.Group] = e
	e.element = s.orderOf(e).PushBack(e)
	heap.Push(&s.expiry, e)
	s.bytes.Add(e.cost())
}

func (s *Store) remove(e *entry) {
	s.changes.Note(e.Group)
	delete(s.groups, e.Group)
	s.orderOf(e).Remove(e.element)
	heap.Remove(&s.expiry, e.index)
	s.bytes.Add(-e.cost())
}

// expiryHeap implements heap.Interface. Its first entry expires first.
type expiryHeap []*entry

func (h expiryHeap) Len() int { return len(h) }

func (h expiryHeap) Less(i, j int) bool { return h[i].Expires.Before(h[j].Expires) }

func (h expiryHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *expiryHeap) Push(x any) {
	e := x.(*entry)
	e.index = len(*h)
	*h = append(*h, e)
}

func (h *expiryHeap) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return e
}
