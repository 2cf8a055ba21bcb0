package queue

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// HandOver describes a queue for another process. The queue stays as it is.
func (s *Set) HandOver(q *Q, c *handover.Conn, out *slab.Outgoing) {
	q.saveFields(c)
	if q.why != push.DropNone {
		c.DropWhy = q.why.String()
	}
	for n := s.Head(q); n != nil; n = s.After(n) {
		c.Queue = append(c.Queue, handover.Queued{Msg: out.Name(n.Msg), Seq: n.Seq, Pos: n.Pos, At: n.At})
		if n.Sum != 0 {
			c.Sums = append(append(c.Sums, make([]uint64, len(c.Queue)-1-len(c.Sums))...), n.Sum)
		}
	}
	if w := s.Window(q); w != nil {
		service := &s.Cols.Service[q.win]
		for _, v := range [...]*[3]float32{&w.In, &w.Out, &w.Bytes, &w.Level, &w.Peak, &service.Age, &service.Lost} {
			c.Windows = append(c.Windows, v[:]...)
		}
		c.WindowsAt = w.At
	}
}

// Forget undoes TakeOver: another description follows, or the connection has ended
// elsewhere. Nothing counts as dropped.
func (s *Set) Forget(q *Q, slot uint32) {
	for i := q.head; i != 0; {
		n := s.nodes[i]
		s.grow(q, -1, -int64(n.Len))
		s.give(i)
		s.bin.Release(n.Msg)
		i = n.next
	}
	s.FreeWindow(q)
	s.Cols.SetQueued(slot, 0, 0)
	*q = Q{}
}

// TakeOver fills an empty queue from its description. What does not fit is dropped.
func (s *Set) TakeOver(q *Q, slot uint32, c *handover.Conn, in *slab.Incoming, nowMS uint64) error {
	q.restoreFields(c)
	if c.DropWhy != "" {
		q.why, _ = push.ParseDropReason(c.DropWhy)
	}
	for at, w := range c.Queue {
		msg, err := in.Ref(w.Msg)
		if err != nil {
			return err
		}
		i, ok := s.take()
		if !ok {
			s.drop(q, slot, msg, push.DropMemory)
			continue
		}
		s.push(q, i, Node{Msg: msg, Seq: w.Seq, Pos: w.Pos, At: w.At, Len: s.msgs.Meta(msg).Len})
		if at < len(c.Sums) {
			s.SetSum(q, c.Sums[at])
		}
	}
	if len(c.Windows) >= 15 && s.newWindow(q, slot, nowMS) {
		w := &s.Cols.Win[q.win]
		*w = decay.Windows{At: c.WindowsAt}
		for i, v := range [...]*[3]float32{&w.In, &w.Out, &w.Bytes, &w.Level, &w.Peak} {
			copy(v[:], c.Windows[3*i:])
		}
		s.Cols.SetKeys(q.win, w.Keys(nowMS))
		if len(c.Windows) >= 21 {
			copy(s.Cols.Service[q.win].Age[:], c.Windows[15:])
			copy(s.Cols.Service[q.win].Lost[:], c.Windows[18:])
		}
	}
	s.sync(q, slot, 0)
	return nil
}
