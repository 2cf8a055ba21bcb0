package nodes

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// session is one node's connection: the caller of Serve reads, one goroutine
// writes what the node must hold.
type session struct {
	all  *Sessions
	from string
	by   string // name of the token that let it in, "" for none
	host string // name of the host whose token let it in, "" for none
	hash string // of that host's token
	join keeperapi.Join

	labels string // of join, in one form
	social bool   // it wants to know of others

	met atomic.Bool // its hello is part of the list of peers

	writing sync.Mutex // of conn; taken before mu
	conn    net.Conn
	// answered holds a token when the node has answered since the writer looked.
	answered chan struct{}

	mu       sync.Mutex
	heard    time.Time
	ack      keeperapi.Ack // as the node said it last
	held     uint64        // revision that it holds; grows without traffic when nothing of its own changed
	sent     uint64        // revision of the last frame with values
	sentAt   time.Time     // when that was
	through  uint64        // revision up to which nothing else concerns the node
	pending  bool          // that frame is not acknowledged yet
	beat     *keeperapi.Beat
	drift    []keeperapi.Drift
	renewed  time.Time // when its lease was last written
	urgent   bool      // ack or health changed: report soon
	position uint64    // how far its values were sent
	tokens   string    // hash of those that it holds, "" if it wants none; only the writer's, once admitted
	peers    *[]byte   // the last frame of them; only the writer's
	checks   map[uint64]chan keeperapi.Checked
	bye      bool
	rivals   map[string]time.Time // by epoch: when another process first claimed this session's host
}

// Serve talks to the node behind conn, which said in the HTTP request that it
// wants a session, until one of them ends it. It closes conn. from names the
// peer, by the token that let it in. ready confirms that the state holds all that
// was acknowledged.
func (d *Sessions) Serve(ctx context.Context, conn net.Conn, in *bufio.Reader, from, by string, ready func(context.Context) error) error {
	return d.serve(ctx, &session{conn: conn, from: from, by: by}, in, ready)
}

func (d *Sessions) serve(ctx context.Context, s *session, in *bufio.Reader, ready func(context.Context) error) error {
	conn, from := s.conn, s.from
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	s.all, s.answered, s.checks = d, make(chan struct{}, 1), map[uint64]chan keeperapi.Checked{}
	hello, err := s.read(in)
	if err != nil || hello.Hello == nil {
		return fmt.Errorf("invalid hello from %s: %w", from, cmp.Or(err, errNoHello))
	}
	if err := ready(ctx); err != nil {
		s.sendLeader(err)
		return err
	}
	defer d.leave(s)
	if err := s.admit(ctx, in, hello.Hello); err != nil {
		s.refuse(err)
		return fmt.Errorf("node at %s: %w", from, err)
	}
	done := make(chan struct{})
	defer close(done)
	go s.write(done) // ends with done, or hangs up and so ends the reading
	return s.listen(ctx, in)
}

var errNoHello = errors.New("the node did not send a hello frame")

// admit makes the node known and the session its own.
func (s *session) admit(ctx context.Context, in *bufio.Reader, h *keeperapi.Hello) error {
	t := s.all.cfg.Timing
	s.join, s.position, s.tokens = h.Join, h.From, h.Tokens
	s.join.LeaseMS, s.join.Definition = t.Lease.Milliseconds(), nil
	s.labels = labelled(h.Labels)
	s.heard = time.Now()
	s.all.tooOld.note(&s.join)
	if no := s.barred(); no != nil {
		return no
	}
	old := s.all.session(h.ID)
	if no := s.displaces(old); no != nil { // before the join overwrites the running node's record
		return cmp.Or(s.competesForHost(ctx, old), no)
	}
	if no := s.claims(ctx); no != nil {
		return no
	}
	before, known := s.all.cfg.State.Node(h.ID)
	if !known || !maps.Equal(before.Labels, h.Labels) {
		s.position = 0 // other scopes may cover it now, which no event tells
	}
	if h.Cluster != "" && h.Cluster != s.all.cfg.Cluster() {
		s.position = 0 // counted by keepers that were lost, or by others
	}
	if !known || before.Epoch != h.Epoch || before.Schema != h.Schema || before.Version != h.Version ||
		before.Address != h.Address || !maps.Equal(before.Labels, h.Labels) {
		join := h.Join
		join.LeaseMS = t.Lease.Milliseconds()
		if err := s.propose(ctx, in, &join); err != nil {
			return err
		}
	}
	if h.Knobs.Applied <= s.all.cfg.State.ValuesRevision() {
		s.ack = h.Knobs
	}
	s.urgent = true
	if no := s.all.enter(s); no != nil {
		return no
	}
	if err := s.undoJoinIfBarred(ctx); err != nil { // from here on, TrustChanged ends the session
		return err
	}
	if s.social = h.Peer != nil; s.social && s.by != "" {
		s.all.informed.Store(s.by, true)
	}
	s.all.peers.Hello(h)
	s.met.Store(true)
	s.all.wake()
	return s.send(&keeperapi.KeeperFrame{NowMS: s.all.cfg.Now(), Welcome: &keeperapi.Welcome{
		Member: s.all.cfg.Member, Cluster: s.all.cfg.Cluster(), BeatMS: t.Beat.Milliseconds(), LeaseMS: t.Lease.Milliseconds()}})
}

// displaces refuses s if old is the live session of another process with the same name.
func (s *session) displaces(old *session) *keeperapi.Error {
	if old == nil || old.join.Epoch == s.join.Epoch || !old.lively() {
		return nil
	}
	return &keeperapi.Error{Code: keeperapi.CodeExists, Node: s.join.ID, Message: "a node named " + s.join.ID + " is connected from " +
		old.from + "; give each node its own name (pushfleetd --node-name)"}
}

// propose commits the node's join; it asks for the definition of a schema that
// is not known.
func (s *session) propose(ctx context.Context, in *bufio.Reader, join *keeperapi.Join) error {
	for {
		r, err := s.all.cfg.Propose(ctx, state.Command{Op: state.OpJoin, From: s.from, Body: join})
		if err != nil {
			return err
		}
		if r.Error == nil {
			return nil
		}
		if r.Error.Code != keeperapi.CodeSchema || join.Definition != nil {
			return r.Error
		}
		if err := s.send(&keeperapi.KeeperFrame{Need: "definition"}); err != nil {
			return err
		}
		again, err := s.read(in)
		if err != nil || again.Hello == nil || again.Hello.Definition == nil {
			return fmt.Errorf("schema definition: %w", cmp.Or(err, errNoHello))
		}
		join.Definition = again.Hello.Definition
	}
}

// read takes one line; empty lines are signs of life.
func (s *session) read(in *bufio.Reader) (*keeperapi.NodeFrame, error) {
	for {
		s.conn.SetReadDeadline(time.Now().Add(3*s.all.cfg.Timing.Beat + time.Second))
		line, err := readLine(in)
		if err != nil {
			return nil, err
		}
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		f := &keeperapi.NodeFrame{}
		if err := json.Unmarshal(line, f); err != nil {
			return nil, fmt.Errorf("frame: %w", err)
		}
		return f, nil
	}
}

// readLine reads up to FrameMax bytes.
func readLine(in *bufio.Reader) ([]byte, error) {
	var long []byte
	for {
		part, err := in.ReadSlice('\n')
		if err == nil && long == nil {
			return part, nil
		}
		long = append(long, part...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return long, err
		}
		if len(long) > keeperapi.FrameMax {
			return nil, fmt.Errorf("a line is longer than %d bytes", keeperapi.FrameMax)
		}
	}
}

// listen hears the node out.
func (s *session) listen(ctx context.Context, in *bufio.Reader) error {
	for {
		f, err := s.read(in)
		if err != nil {
			return err
		}
		s.mu.Lock()
		s.heard = time.Now()
		s.mu.Unlock()
		switch {
		case f.Ack != nil:
			s.acked(f.Ack)
		case f.Beat != nil:
			s.beaten(f.Beat)
		case f.Checked != nil:
			s.checked(f.Checked)
		case f.Broke != nil:
			s.all.guardBroke(s.join.ID, f.Broke)
		case f.Drift != nil:
			s.mu.Lock()
			s.drift = f.Drift.List
			s.mu.Unlock()
		case f.Peer != nil:
			if s.all.peers.Update(f.Peer, s.join.ID, s.join.Epoch) {
				s.all.wake()
			}
		case f.Hello != nil:
			if err := s.redeclare(ctx, f.Hello); err != nil {
				return err
			}
		case f.Leave:
			_, err := s.all.cfg.Propose(ctx, state.Command{Op: state.OpLeave, From: s.from, Body: keeperapi.Leave{ID: s.join.ID}})
			s.all.wake()
			return err
		}
	}
}

// tokensPerFrame keeps the largest tokens within a frame's bound.
const tokensPerFrame = 100

// end says goodbye and hangs up.
func (s *session) end(bye *keeperapi.Bye) {
	s.mu.Lock()
	first := !s.bye
	s.bye = true
	s.mu.Unlock()
	if first {
		_ = s.send(&keeperapi.KeeperFrame{Bye: bye})
		s.conn.Close()
	}
}

// refuse tells the node why it is not let in.
func (s *session) refuse(err error) {
	bye := &keeperapi.Bye{Reason: err.Error(), WithinMS: 1000}
	if e, ok := errors.AsType[*keeperapi.Error](err); ok {
		bye.Code = e.Code
	}
	_ = s.send(&keeperapi.KeeperFrame{Bye: bye})
}

// sendLeader sends the node on when this member does not lead any more.
func (s *session) sendLeader(err error) {
	bye := &keeperapi.Bye{Reason: err.Error(), WithinMS: 100}
	if e, ok := errors.AsType[*keeperapi.Error](err); ok {
		bye.Leader = e.Leader
	}
	_ = s.send(&keeperapi.KeeperFrame{Bye: bye})
}

// lively tells whether the node was heard within the time for three beats.
func (s *session) lively() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.bye && time.Since(s.heard) < 3*s.all.cfg.Timing.Beat
}

func (s *session) seen() Seen {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := Seen{Applied: s.held, Acked: s.ack.Applied, Nacked: s.ack.Nacked, Reason: s.ack.Reason, Drift: s.drift}
	if s.beat != nil {
		out.Reported, out.Load, out.Figures = true, s.beat.Load, s.beat.Figures
		out.Harms = s.beat.Harms
		out.Problems = s.beat.Problems
	}
	return out
}

// acked takes the node's answer to what it was sent. A node answers frame by
// frame, so an answer to the last frame says that it holds that revision. That
// it has applied a change is written with its next sign of life: the leader
// knows it here, and the next leader hears it from the node. A refusal is an
// event that people watch for.
func (s *session) acked(a *keeperapi.Ack) {
	s.mu.Lock()
	s.ack = *a
	far := a.Applied
	var no *keeperapi.Refusal
	switch {
	case a.Nacked > a.Applied:
		s.pending = s.pending && a.Nacked < s.sent
		far, no = a.Nacked, &keeperapi.Refusal{Node: s.join.ID, Reason: a.Reason}
	case a.Applied >= s.sent:
		s.pending = false
		s.held = max(a.Applied, s.through)
		far = s.held
	}
	s.urgent = s.urgent || no != nil
	s.mu.Unlock()
	select {
	case s.answered <- struct{}{}:
	default:
	}
	s.all.progress(s, far, no)
	if no != nil {
		s.all.wake()
	}
}

func (s *session) beaten(b *keeperapi.Beat) {
	s.mu.Lock()
	urgent := s.beat == nil || b.Health != s.beat.Health
	s.beat = b
	s.urgent = s.urgent || urgent
	s.mu.Unlock()
	s.all.uses.add(b.Used, s.all.cfg.Now())
	if s.by != "" { // a session goes on for weeks
		s.all.Used(s.by, s.from)
	}
	if urgent {
		s.all.wake()
	}
}

// due returns what to write of this node into the state, nil for nothing yet.
func (s *session) due(now time.Time, t Timing) *keeperapi.NodeReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.urgent && now.Sub(s.renewed) < t.Renew || now.Sub(s.heard) > 3*t.Beat {
		return nil
	}
	s.urgent, s.renewed = false, now
	ack := s.ack
	ack.Offered, ack.Applied = max(ack.Offered, s.sent), max(ack.Applied, s.held)
	r := &keeperapi.NodeReport{ID: s.join.ID, Epoch: s.join.Epoch, LeaseMS: t.Lease.Milliseconds(), Knobs: &ack}
	if s.beat != nil {
		r.Health, r.Load = s.beat.Health, maps.Clone(s.beat.Load)
	}
	return r
}

// again makes the next round report the node once more.
func (s *session) again() {
	s.mu.Lock()
	s.renewed, s.urgent = time.Time{}, true
	s.mu.Unlock()
}
