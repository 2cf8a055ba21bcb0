package retained

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Track starts to track changes for a successor process. All current values count as changed, in eviction order.
func (s *Store) Track() *handover.Changes {
	s.changes.Start(func() (groups []string) {
		for _, v := range s.All() {
			groups = append(groups, v.Group)
		}
		return groups
	})
	return &s.changes
}

// Record describes the value of a group for TakeOver, or says that there is none.
func (s *Store) Record(group string) handover.Enc {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if e := s.groups[group]; e != nil {
		return e.Append(nil)
	}
	return handover.Encode(&valueRecord{group: group, removed: true})
}

// TakeOver replaces or removes a value as a Record says. It evicts nothing, because the removals and
// the knobs that were set on this node may arrive later. Call Trim after the last record.
func (s *Store) TakeOver(record []byte) error {
	v, removed, err := decode(record)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.groups[v.Group]; old != nil {
		s.remove(old)
	}
	if !removed {
		s.add(&entry{Value: v})
	}
	return nil
}

// Trim evicts values until the store is within its limit.
func (s *Store) Trim() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.evict(time.Now(), s.bytesMax.Get())
}
