package keeperapi

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// Handler is what obeys. All its methods are called from the one goroutine
// that runs the session, and hold it up: a Check above all is waited for.
type Handler interface {
	// Hello says who the node is and what it holds, with the schema's
	// definition if the keeper does not know its hash.
	Hello(definition bool) Hello
	// Update takes over what the node must hold; the Ack is sent.
	Update(Update) Ack
	// Check tells whether values would be taken; the ID is filled in.
	Check(Check) Checked
	// Beat is asked as often as the keeper wants a sign of life.
	Beat() Beat
}

// TokenHandler is a Handler whose Hello asks for tokens.
type TokenHandler interface {
	// Tokens takes over those that hold from now on.
	Tokens([]Token)
}

// Update is all that a node must hold, or what is other from now on.
type Update struct {
	Cluster  string // whose Revision and Position are
	Full     bool   // knobs that are not named have the node's default; else they stay
	Revision uint64
	Position uint64
	Knobs    map[string]*Held // nil means the node's default
	Now      Time             // the keeper's clock when it was sent
}

// Session keeps a node connected with whichever keeper leads. Make it with
// Client.NewSession and run it once.
type Session struct {
	nameTaken string // under mu; see NameTaken

	c    *Client
	h    Handler
	log  *slog.Logger
	said outbox

	mu        sync.Mutex
	leader    string
	connected bool
	since     time.Time
	err       error
}

// NewSession prepares a session over the client's addresses. Changes of state
// are logged, each once.
func (c *Client) NewSession(h Handler, log *slog.Logger) *Session {
	return &Session{c: c, h: h, log: log, said: newOutbox(), since: time.Now()}
}

// State returns the member that leads, or did when it last was heard of, whether
// the node has a session with it, and since when that is so: while it is not,
// when a leader was last heard of, or the session made.
func (s *Session) State() (leader string, connected bool, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leader, s.connected, s.since
}

// Err returns why there is no session at the moment; nil while there is one and
// before the first attempt has ended.
func (s *Session) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Say sends a frame now, or when a keeper is reachable again. Of Drift only the
// latest is kept, and each new leader is told it; Broke that wait are bounded by
// SayMax, then the oldest is dropped and logged. It never blocks, and may be
// called by the handler.
func (s *Session) Say(f NodeFrame) {
	if s.said.put(f) {
		s.log.Warn("cannot report a failed guard to the keepers: too many reports are queued", "waiting_max", SayMax)
	}
}

// ErrHandedOver, as the cause of the end of Run's context, says that another process continues as the same node. The
// session then ends without a goodbye, so the node stays in the fleet and in its rollouts.
var ErrHandedOver = errors.New("another process has taken over")

// Run keeps the session until ctx is done, then says goodbye and returns nil.
// The error is that of a client without addresses.
func (s *Session) Run(ctx context.Context) error {
	if len(s.c.sites()) == 0 {
		return errors.New("no keeper address is configured; set one with --keeper")
	}
	k := newSeeker(s.c.sites(), s.c.o)
	o := newOutage(time.Now())
	for ctx.Err() == nil {
		if sites := s.c.sites(); !slices.Equal(sites, k.sites) {
			k.sites, k.next = sites, k.next%len(sites)
		}
		to := k.pick()
		began := time.Now()
		heard, err := s.once(ctx, to, k.patience())
		if ctx.Err() != nil {
			break
		}
		k.spend(began, heard)
		lived := heard.Sub(began)
		if lived >= settled {
			o = newOutage(time.Now())
		}
		s.note(to, heard, err, o)
		if !sleep(ctx, k.failed(to, err, lived)) {
			break
		}
	}
	s.lost(time.Now(), nil)
	return nil
}

// once has one connection from dial to end; patience bounds what comes before
// the session. heard is when the keeper last said
// something after its welcome; zero if it did not welcome the node.
func (s *Session) once(ctx context.Context, to *site, patience time.Duration) (heard time.Time, err error) {
	l, err := s.c.dialSession(ctx, to, patience)
	if err != nil {
		return time.Time{}, err
	}
	return s.talk(ctx, l)
}

// Bounds of what is logged of one outage: texts, and the time that finding the
// leader may take before it is worth a word.
const (
	complaintsMax = 16
	complainAfter = time.Second
)

// outage is a time without a session that stood.
type outage struct {
	began time.Time
	told  map[string]bool // logged already
}

func newOutage(now time.Time) *outage { return &outage{now, map[string]bool{}} }

// tell decides whether a cause is to be logged, each once.
func (o *outage) tell(cause string, now time.Time) bool {
	if o.told[cause] || len(o.told) == complaintsMax || now.Sub(o.began) < complainAfter {
		return false
	}
	o.told[cause] = true
	return true
}

// note keeps why there is no session, and logs it once per outage and cause.
func (s *Session) note(to *site, heard time.Time, err error, o *outage) {
	s.lost(heard, err)
	if !heard.IsZero() {
		s.log.Warn("session with the keeper ended", "addr", to.addr, "err", err)
	} else if o.tell(err.Error(), time.Now()) {
		s.log.Warn("cannot establish a keeper session", "addr", to.addr, "err", err)
	}
}

// lost marks the session as down; heard is when it was last up, if it was.
func (s *Session) lost(heard time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.connected {
		s.connected, s.since = false, heard
	}
	s.err = err
	if bye, ok := errors.AsType[*farewell](err); ok && (bye.Code == CodeExists || bye.Code == CodeRemoved) {
		s.nameTaken = bye.Reason
	} else if no, ok := errors.AsType[*Error](err); ok && no.Code == CodeRemoved {
		s.nameTaken = no.Message
	}
}

// NameTaken returns the keepers' refusal if another process has the node's name or the node was removed, until they accept the node.
func (s *Session) NameTaken() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nameTaken
}

func (s *Session) welcomed(member string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leader, s.connected, s.since, s.err = member, true, time.Now(), nil
	s.nameTaken = ""
}

// sleep tells whether the time has passed before ctx was done.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}

// SayMax bounds the Broke frames that wait for a keeper.
const SayMax = 64

// outbox holds what a node has to say until a keeper has probably heard it.
type outbox struct {
	ready chan struct{} // has an element when something waits

	mu     sync.Mutex
	drift  *Drifts
	unsaid bool // the current keeper does not know drift
	waits  []NodeFrame
	sent   []sentFrame // on this connection
}

type sentFrame struct {
	NodeFrame
	at time.Time
}

func newOutbox() outbox { return outbox{ready: make(chan struct{}, 1)} }

// put adds a frame, and tells whether another one was dropped for it.
func (o *outbox) put(f NodeFrame) (dropped bool) {
	o.mu.Lock()
	if f.Drift != nil {
		o.drift, o.unsaid = f.Drift, true
		f.Drift = nil
	}
	if f != (NodeFrame{}) {
		if dropped = len(o.waits) == SayMax; dropped {
			o.waits = o.waits[1:]
		}
		o.waits = append(o.waits, f)
	}
	o.mu.Unlock()
	select {
	case o.ready <- struct{}{}:
	default:
	}
	return dropped
}

// take returns the next frame to write.
func (o *outbox) take(now time.Time) (NodeFrame, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.waits) > 0 {
		f := o.waits[0]
		o.waits = o.waits[1:]
		if len(o.sent) == SayMax {
			o.sent = o.sent[1:]
		}
		o.sent = append(o.sent, sentFrame{f, now})
		return f, true
	}
	if o.unsaid {
		o.unsaid = false
		return NodeFrame{Drift: o.drift}, true
	}
	return NodeFrame{}, false
}

// again prepares for the next keeper after a connection has ended: it must be
// told the drift, and whatever was written after sure, which the last one may
// not have read. Keepers take a frame twice as once.
func (o *outbox) again(sure time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.unsaid = o.drift != nil
	var back []NodeFrame
	for _, s := range o.sent {
		if s.at.After(sure) {
			back = append(back, s.NodeFrame)
		}
	}
	o.sent = nil
	o.waits = append(back, o.waits...)
	o.waits = o.waits[max(len(o.waits)-SayMax, 0):]
}
