package forward

import (
	"errors"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/system/codec"
)

// Sink is the gateway on which a Session runs.
type Sink interface {
	// CatchUp waits briefly for the gateway's own reading of the store to reach a position.
	CatchUp(Position) error
	// SetLive reports that frames replace the gateway's own reading, or that it must read again.
	// It is called with the lock of Names, and must not wait.
	SetLive(bool)
	// Accept announces a frame: from now on the gateway answers for everything up to its position.
	// It is called with the lock of Names, and must not wait.
	Accept(*Frame)
	// Deliver passes an accepted frame on. Its message may be one that the gateway has read itself.
	Deliver(*Frame)
}

// phase is how far a session has come. Until it is live, the gateway reads the whole store itself.
type phase uint8

const (
	opening phase = iota // the first request is not confirmed
	loading              // the names are being registered
	joining              // a name that is added now is covered only by its confirmation
	live
	ended
)

const (
	silentTicks   = 3               // without a frame, after which a session ends
	overdueChecks = 2               // that a caller of Await may wait before the session ends
	ackBytes      = windowBytes / 8 // received, after which the gateway acknowledges
)

var (
	errLost    = errors.New("a frame was lost")
	errSilent  = errors.New("the node that forwards stored messages is not responding")
	errOverdue = errors.New("the node that forwards stored messages did not confirm a subscription in time")
)

// Session is a gateway's side of its exchange with one forwarder. Receive must be called from one
// goroutine at a time, the other methods from any.
type Session struct {
	names *Names
	sink  Sink
	wake  chan struct{}
	done  chan struct{}

	confirmed uint64 // the newest request whose names are covered; belongs to Receive

	// Under names.mu.
	phase       phase
	err         error
	queued      [][]byte // items of the requests that follow those sent
	sent        uint64   // requests
	barrier     uint64   // the request whose confirmation ends the phase
	frames      uint64   // received
	taken       uint64   // their bytes
	acked       uint64   // bytes
	silent      int      // ticks
	checks      int      // calls of Check
	unconfirmed map[ID]uint64
	waiters     []waiter // in the order of their requests
}

type waiter struct {
	request uint64
	since   int // checks
	covered func()
}

// Open begins a session for the gateway with that node name. The session before must have ended.
func (n *Names) Open(node string, sink Sink) *Session {
	s := &Session{names: n, sink: sink, wake: make(chan struct{}, 1), done: make(chan struct{}), barrier: 1, unconfirmed: map[ID]uint64{}}
	s.queued = [][]byte{codec.AppendBytes([]byte{opOpen}, node)}
	s.notify()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.session = s
	return s
}

// Wake receives a value when Requests has something to send, or a caller of Await has begun to wait.
func (s *Session) Wake() <-chan struct{} { return s.wake }

// Done is closed when the session has ended.
func (s *Session) Done() <-chan struct{} { return s.done }

func (s *Session) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// next returns the items of the newest request, which has room for another item.
func (s *Session) next() *[]byte {
	if n := len(s.queued); n == 0 || len(s.queued[n-1]) >= chunkBytes {
		s.queued = append(s.queued, nil)
	}
	return &s.queued[len(s.queued)-1]
}

// newest is the number of the newest request, sent or not.
func (s *Session) newest() uint64 { return s.sent + uint64(len(s.queued)) }

func (s *Session) add(id ID, k Key) {
	if s.phase == opening {
		return
	}
	r := s.next()
	if *r = appendKey(append(*r, opAdd), k); s.phase >= joining {
		s.unconfirmed[id] = s.newest()
	}
	s.notify()
}

// remove does not wake the sender: the next tick does.
func (s *Session) remove(k Key) {
	if s.phase != opening {
		r := s.next()
		*r = appendKey(append(*r, opRemove), k)
	}
}

// seal makes the requests so far the barrier of the next phase.
func (s *Session) seal(next phase) {
	s.next()
	s.phase, s.barrier = next, s.newest()
	s.queued = append(s.queued, nil) // later items belong to a later request
	s.notify()
}

func (s *Session) await(ids []ID, covered func()) bool {
	if !slices.ContainsFunc(ids, func(id ID) bool { return s.unconfirmed[id] != 0 }) {
		return false
	}
	request := uint64(0)
	if n := len(s.waiters); n > 0 {
		request = s.waiters[n-1].request
	}
	for _, id := range ids {
		request = max(request, s.unconfirmed[id])
	}
	s.waiters = append(s.waiters, waiter{request, s.checks, covered})
	s.notify()
	return true
}

// Requests returns the requests that are due, to be sent in order. After the end of the session
// it returns the request that informs the forwarder. waiting reports that Check must be called.
func (s *Session) Requests() (requests [][]byte, waiting bool) {
	s.names.mu.Lock()
	defer s.names.mu.Unlock()
	for _, items := range s.queued {
		s.sent++
		s.acked = s.taken
		requests = append(requests, append(codec.AppendUints(nil, version, s.sent, s.taken), items...))
	}
	s.queued = nil
	return requests, len(s.waiters) > 0
}

// Tick requests the forwarder's position, which also shows both sides that the other is alive and
// reveals a lost last frame. Call it once a second.
func (s *Session) Tick() {
	s.update(func() error {
		if s.silent++; s.silent > silentTicks {
			return errSilent
		}
		s.next()
		s.notify()
		return nil
	})
}

// Check ends the session if a caller of Await has waited through several calls of Check.
func (s *Session) Check() {
	s.update(func() error {
		s.checks++
		if len(s.waiters) > 0 && s.checks-s.waiters[0].since > overdueChecks {
			return errOverdue
		}
		return nil
	})
}

// End ends the session, unless it has ended already, and returns the reason of the first end.
// All names are covered from then on.
func (s *Session) End(reason error) error {
	s.update(func() error { return reason })
	return s.err
}

// update calls change with the lock, unless the session has ended, and ends the session with the
// error of change. It reports whether the session continues.
func (s *Session) update(change func() error) bool {
	s.names.mu.Lock()
	if s.phase == ended {
		s.names.mu.Unlock()
		return false
	}
	err := change()
	if err == nil {
		s.names.mu.Unlock()
		return true
	}
	if s.phase == live {
		s.sink.SetLive(false)
	}
	waiters := s.waiters
	s.phase, s.err, s.waiters, s.queued, s.names.session = ended, err, nil, [][]byte{{opClose}}, nil
	s.names.mu.Unlock()
	close(s.done)
	for _, w := range waiters {
		w.covered()
	}
	return false
}

// Receive applies a frame. It waits for the sink.
func (s *Session) Receive(frame []byte) {
	f, err := parseFrame(frame)
	var was phase
	var passed bool // the barrier
	if !s.update(func() error {
		if s.frames++; err == nil && f.Number != s.frames {
			err = errLost
		}
		if err != nil {
			return err
		}
		if s.silent, s.taken = 0, s.taken+uint64(len(frame)); s.taken-s.acked >= ackBytes {
			s.next()
			s.notify()
		}
		if was, passed = s.phase, f.Confirmed >= s.barrier; was == live {
			s.sink.Accept(f)
		}
		return nil
	}) {
		return
	}
	if was == live || passed && s.advance(was, f) {
		s.sink.Deliver(f)
		s.confirm(f.Confirmed)
	}
}

// advance enters the next phase, and reports whether f is the first frame to be delivered.
func (s *Session) advance(from phase, f *Frame) bool {
	var err error
	if from != loading { // the first time only spares the forwarder the names of a gateway that lags
		err = s.sink.CatchUp(f.At)
	}
	return s.update(func() error {
		switch {
		case err != nil:
		case from == opening:
			s.phase = loading
			for id, k := range s.names.keys {
				s.add(id, k)
			}
			r := s.next()
			*r = append(*r, opLoaded)
			s.seal(loading)
		case from == loading:
			s.seal(joining)
		default:
			s.phase = live
			s.sink.SetLive(true)
			s.sink.Accept(f)
		}
		return err
	}) && from == joining
}

// confirm covers the names of the requests up to a number.
func (s *Session) confirm(request uint64) {
	if request <= s.confirmed {
		return
	}
	s.confirmed = request
	var due []waiter
	s.update(func() error {
		maps.DeleteFunc(s.unconfirmed, func(_ ID, r uint64) bool { return r <= request })
		n := 0
		for n < len(s.waiters) && s.waiters[n].request <= request {
			n++
		}
		due, s.waiters = s.waiters[:n], s.waiters[n:]
		return nil
	})
	for _, w := range due {
		w.covered()
	}
}
