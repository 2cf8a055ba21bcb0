package reactor

import "github.com/pushfleet/pushfleet/internal/system/rawsys"

// sender is a loop's io_uring instance. It is made when the loop starts, or when the knob is first turned on.
type sender struct {
	ring        *rawsys.Ring
	unavailable bool
}

func (s *sender) close() {
	if s.ring != nil {
		s.ring.Close()
	}
	*s = sender{unavailable: true}
}

// CanSendTogether reports whether SendTogether may be called. Call it on the loop.
func (l *Loop) CanSendTogether() bool {
	s := &l.sender
	if s.unavailable || !l.Knobs.IOUring.Get() {
		return false
	}
	if s.ring == nil {
		var err error
		if s.ring, err = rawsys.NewRing(); err != nil {
			s.unavailable = true
			if l.Log != nil {
				l.Log.Info("io_uring is not available, so each socket gets its own write call; broadcasts use slightly more CPU", "loop", l.Index, "err", err)
			}
		}
	}
	return s.ring != nil
}

// SendTogether writes to up to rawsys.RingSize sockets with one system call, and stores each result.
func (l *Loop) SendTogether(sends []rawsys.Send) {
	for i := l.sender.ring.Send(sends); i < len(sends); i++ {
		s := &sends[i]
		s.N, s.Err = l.budget.Send(s.FD, s.Data)
	}
}
