package catchup

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A back end's call returns when each node has its revocation, or has been silent until its link failed. Such a node
// notices that itself: it was stalled, or it has missed at least half of the fleet. It is then in doubt, and trusts only
// the nodes that it has heard all along. A message of any other node may be later than a revocation that this node
// lacks. So that message, and all that follow it, wait until the node has compared its record.
//
// A node that hears nobody holds nothing back, because it may be the last survivor of its fleet.

// giveUpAfter is how long messages wait for a node that has shown up and fallen silent again.
const giveUpAfter = 10 * time.Second

// standing decides when messages must wait. Its methods do not wait, and may be called from any goroutine.
type standing struct {
	stallMax func() time.Duration
	changed  func() // is called, under the lock, when messages begin or cease to wait

	// These spare a node that is not in doubt the lock.
	began      time.Time
	observedAt atomic.Int64 // ns since began; 0 before the first Observe
	inDoubt    atomic.Bool
	holding    atomic.Bool

	mu        sync.Mutex
	since     time.Time // stored messages from before this time need not wait
	doubtedAt time.Time // the last call of doubt
	members   int       // the other nodes that may be running
	trusted   map[string]bool
	compared  int                  // nodes in this doubt
	returned  map[string]time.Time // the untrusted nodes that have shown up, and when they last did
}

// doubt begins or renews the doubt. The node trusts at most those that are responding. The caller holds s.mu.
func (s *standing) doubt(responding []string, since time.Time) {
	if !s.inDoubt.Swap(true) {
		s.since, s.compared, s.trusted, s.returned = since, 0, map[string]bool{}, map[string]time.Time{}
		for _, node := range responding {
			s.trusted[node] = true
		}
	}
	s.doubtedAt = time.Now()
	maps.DeleteFunc(s.trusted, func(node string, _ bool) bool { return !slices.Contains(responding, node) })
}

func (s *standing) isStalled() bool {
	at := s.observedAt.Load()
	return at != 0 && time.Since(s.began)-time.Duration(at) > s.stallMax()
}

// noticeStall needs s.mu.
func (s *standing) noticeStall() {
	if s.isStalled() {
		s.doubt(nil, s.began.Add(time.Duration(s.observedAt.Swap(int64(time.Since(s.began))))))
	}
}

// Observe takes the other nodes that may be running. Call it several times a second.
func (s *standing) Observe(responding, silent []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noticeStall()
	s.members = len(responding) + len(silent)
	s.observedAt.Store(max(1, int64(time.Since(s.began))))
	if len(silent) > len(responding) {
		s.doubt(responding, time.Now())
	}
	for node, at := range s.returned {
		if slices.Contains(responding, node) {
			s.returned[node] = time.Now()
		} else if time.Since(at) > giveUpAfter {
			delete(s.returned, node)
			s.since = time.Now()
		}
	}
	s.update()
}

// Heard must be called before a node's message is delivered. The message then waits while Holds is true.
func (s *standing) Heard(node string) {
	if !s.inDoubt.Load() && !s.isStalled() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noticeStall()
	s.hear(node)
}

// HeardInStore is Heard for a message that a node has stored at some time. The node is "" if it is not known.
func (s *standing) HeardInStore(node string, at time.Time) {
	if !s.inDoubt.Load() && !s.isStalled() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noticeStall()
	if s.members > 0 && at.After(s.since) {
		s.hear(node)
	}
}

func (s *standing) hear(node string) {
	if s.inDoubt.Load() && !s.trusted[node] {
		s.returned[node] = time.Now()
		s.update()
	}
}

// Holds reports whether messages must wait.
func (s *standing) Holds() bool { return s.holding.Load() }

func (s *standing) update() {
	holds := s.inDoubt.Load() && len(s.returned) > 0
	if s.holding.Swap(holds) != holds {
		s.changed()
	}
}

// untrusted returns those of some nodes that the node should compare with. The ones that have shown up come first.
func (s *standing) untrusted(reachable []string) (nodes []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noticeStall()
	if !s.inDoubt.Load() {
		return nil
	}
	var others []string
	for _, node := range reachable {
		if _, returned := s.returned[node]; returned {
			nodes = append(nodes, node)
		} else if !s.trusted[node] {
			others = append(others, node)
		}
	}
	return append(nodes, others...)
}

// trust records that the node has all revocations that another node had when it was asked. The doubt ends
// with a majority, or with as many nodes as a large fleet needs.
func (s *standing) trust(node string, asked time.Time) (ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noticeStall()
	if !s.inDoubt.Load() {
		return true
	}
	if s.doubtedAt.Sub(asked) > s.stallMax() { // a call may have given up on this node since
		return false
	}
	s.trusted[node] = true
	s.compared++
	delete(s.returned, node)
	delete(s.returned, "") // the stored message was most likely from that node's side
	if s.compared >= sources || 2*(1+len(s.trusted)) > 1+s.members {
		s.inDoubt.Store(false)
	}
	s.update()
	return true
}
