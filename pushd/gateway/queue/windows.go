package queue

import (
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
)

// Account brings the windows and columns of a connection up to date after its queue was offered to and written from.
// Since the last call, out messages of bytes bytes went to the socket, and their ages add up to ageSum seconds.
// It returns the number of messages that were offered in that time.
func (s *Set) Account(q *Q, slot uint32, out, bytes uint32, ageSum float64, nowMS uint64) (in uint32) {
	in = q.Seq - q.accounted
	q.accounted = q.Seq
	before := s.Cols.Queued[slot] // the loop is the only writer
	if in == 0 && out == 0 && before == q.Count {
		return 0
	}
	if q.win == 0 && !s.newWindow(q, slot, nowMS) {
		s.sync(q, slot, before)
		return in
	}
	w := &s.Cols.Win[q.win]
	s.Cols.Service[q.win].Add(w, uint32(nowMS), out, ageSum, 0)
	w.Add(uint32(nowMS), in, out, bytes, before, q.Count)
	s.Cols.SetKeys(q.win, w.Keys(nowMS))
	s.sync(q, slot, before)
	return in
}

// Lose counts messages that a connection was owed and will not get.
func (s *Set) Lose(q *Q, slot, lost uint32, nowMS uint64) {
	if q.win == 0 && !s.newWindow(q, slot, nowMS) {
		return
	}
	w, queued := &s.Cols.Win[q.win], s.Cols.Queued[slot]
	s.Cols.Service[q.win].Add(w, uint32(nowMS), 0, 0, lost)
	w.Add(uint32(nowMS), 0, 0, 0, queued, queued)
}

// Overdue sets the age of a connection's latest message to that of a message which has not reached its queue yet.
func (s *Set) Overdue(q *Q, slot uint32, seconds float64, nowMS uint64) {
	s.Lose(q, slot, 0, nowMS) // which brings the windows up to date
	if q.win != 0 {
		s.Cols.Service[q.win].Age[0] = float32(seconds)
	}
}

func (s *Set) sync(q *Q, slot, before uint32) {
	if before != q.Count || q.Count > 0 {
		s.Cols.SetQueued(slot, q.Count, q.Bytes)
	}
}

func (s *Set) newWindow(q *Q, slot uint32, nowMS uint64) bool {
	w, ok := s.wins.Take()
	if !ok {
		return false
	}
	q.win = w
	s.Cols.Win[w] = decay.Windows{At: uint32(nowMS)}
	s.Cols.Service[w] = decay.Service{}
	s.Cols.SetOwner(w, slot+1)
	s.Cols.WinUsed.Store(s.wins.High())
	return true
}

// FreeWindow gives the connection's windows back, when it ends or has been
// idle for so long that they hold nothing any more.
func (s *Set) FreeWindow(q *Q) {
	if q.win == 0 {
		return
	}
	s.Cols.SetOwner(q.win, 0)
	s.Cols.SetKeys(q.win, decay.Keys{})
	s.wins.Give(q.win)
	q.win = 0
}

// Idle tells that the connection has windows that saw nothing for ms.
func (s *Set) Idle(q *Q, now, ms uint32) bool {
	return q.win != 0 && q.Count == 0 && now-s.Cols.Win[q.win].At > ms
}

// Window returns the connection's windows, nil before its first message.
func (s *Set) Window(q *Q) *decay.Windows {
	if q.win == 0 {
		return nil
	}
	return &s.Cols.Win[q.win]
}
