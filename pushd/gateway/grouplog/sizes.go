package grouplog

import (
	"container/list"
	"math/bits"
	"sync"
)

// When the logs together exceed replay.group_bytes_max, the largest logs lose their oldest messages. So busy groups
// cannot empty the log of a quiet group.

// sizeClasses sorts the logs that have messages by their size, to within a factor of two.
type sizeClasses struct {
	mu      sync.Mutex // is taken after the lock of a log
	classes [64]list.List
}

func sizeClass(bytes int64) int { return bits.Len64(uint64(bytes)) }

// move updates the class of a log whose size has changed from before. The caller holds the log's lock.
func (s *sizeClasses) move(l *activeLog, before int64) {
	from, to := sizeClass(before), sizeClass(l.bytes)
	if from == to {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if from != 0 {
		s.classes[from].Remove(l.inClass)
		l.inClass = nil
	}
	if to != 0 {
		l.inClass = s.classes[to].PushBack(l)
	}
}

// largest returns the logs of the highest class in turn, or nil if no log has messages.
func (s *sizeClasses) largest() *activeLog {
	s.mu.Lock()
	defer s.mu.Unlock()
	for class := len(s.classes) - 1; class > 0; class-- {
		if first := s.classes[class].Front(); first != nil {
			s.classes[class].MoveToBack(first)
			return first.Value.(*activeLog)
		}
	}
	return nil
}

// enforceBytesMax drops messages until the logs are within their limit. The caller holds the lock of no log.
func (s *Set) enforceBytesMax() {
	for s.bytes.Load() > s.BytesMax.Get() {
		l := s.sizes.largest()
		if l == nil {
			return
		}
		l.lock()
		if len(l.entries) == 0 { // since largest has returned it, so it may no longer stand for its log
			l.stripe.mu.Unlock()
			continue
		}
		l.evictOldest()
		l.unlock()
	}
}
