package keeperapi

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// handshakeMax bounds what a keeper may say before the session, in bytes.
const handshakeMax = 5 << 20

// link is one connection with a keeper that has taken the upgrade.
type link struct {
	conn  *quietConn
	lines *bufio.Reader
}

// quietConn gives up reading and writing when nothing moves for as long as
// patience says.
type quietConn struct {
	net.Conn
	mu       sync.Mutex // a read that begins meanwhile must not bring the old patience back
	patience time.Duration
}

func (c *quietConn) Read(p []byte) (int, error) {
	if err := c.expect(0); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// expect renews the time that reading may take, a read under way included, and
// changes it unless it is 0.
func (c *quietConn) expect(patience time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if patience > 0 {
		c.patience = patience
	}
	return c.SetReadDeadline(time.Now().Add(c.patience))
}

func (c *quietConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	err := c.SetWriteDeadline(time.Now().Add(c.patience))
	c.mu.Unlock()
	if err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// dialSession connects and asks for the upgrade; a refusal is an *Error.
func (c *Client) dialSession(ctx context.Context, to *site, patience time.Duration) (*link, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	bare, err := to.dial(ctx)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { bare.Close() })
	l, err := c.upgrade(ctx, to, bare)
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		bare.Close()
		return nil, err
	}
	return l, nil
}

func (c *Client) upgrade(ctx context.Context, to *site, bare net.Conn) (*link, error) {
	conn := &quietConn{Conn: bare, patience: c.o.Timeout}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, to.base+"/v1/session", nil)
	if err != nil {
		return nil, err
	}
	c.sign(req.Header)
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", SessionProtocol)
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	bounded := &io.LimitedReader{R: conn, N: handshakeMax}
	lines := bufio.NewReaderSize(bounded, 64<<10)
	resp, err := http.ReadResponse(lines, req)
	if err != nil {
		return nil, fmt.Errorf("invalid response from the keeper: %w", err)
	}
	if resp.StatusCode != http.StatusSwitchingProtocols || !strings.EqualFold(resp.Header.Get("Upgrade"), SessionProtocol) {
		defer resp.Body.Close()
		return nil, errorOf(resp)
	}
	bounded.N = math.MaxInt64
	return &link{conn: conn, lines: lines}, nil
}

// write sends one frame.
func (l *link) write(f NodeFrame) error {
	b, err := json.Marshal(f)
	if err != nil {
		return fmt.Errorf("encode frame: %w", err)
	}
	if len(b) > FrameMax {
		return fmt.Errorf("a frame of %d bytes exceeds the limit of %d", len(b), FrameMax)
	}
	_, err = l.conn.Write(append(b, '\n'))
	return err
}

// read passes on what the keeper says, an empty frame for a sign of life, until
// the connection ends, and then why; done releases it before that.
func (l *link) read(frames chan<- KeeperFrame, ended chan<- error, done <-chan struct{}) {
	var buf []byte
	for {
		var f KeeperFrame
		line, err := readLine(l.lines, buf)
		if err == nil && len(line) > 0 {
			if err = json.Unmarshal(line, &f); err != nil {
				err = fmt.Errorf("the keeper sent an invalid frame: %w", err)
			}
		}
		if err != nil {
			ended <- err // has room for the one error
			return
		}
		if buf = line; cap(buf) > 1<<20 { // a fleet's first frame is not worth its memory
			buf = nil
		}
		select {
		case frames <- f:
		case <-done:
			return
		}
	}
}

// readLine reads one line without its end into buf, or a larger one.
func readLine(r *bufio.Reader, buf []byte) ([]byte, error) {
	buf = buf[:0]
	for {
		part, err := r.ReadSlice('\n')
		if len(buf)+len(part) > FrameMax+1 {
			return nil, fmt.Errorf("the keeper sent a line longer than the limit of %d bytes", FrameMax)
		}
		buf = append(buf, part...)
		switch {
		case err == nil:
			return buf[:len(buf)-1], nil
		case errors.Is(err, io.EOF):
			return nil, errors.New("the keeper closed the connection")
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, silence(err)
		}
	}
}

// silence says what a timeout while reading means.
func silence(err error) error {
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return fmt.Errorf("timed out waiting for the keeper: %w", err)
	}
	return err
}

// leave says goodbye and waits for the keeper to have read it: closing at once,
// with something unread, would take the goodbye back.
func (l *link) leave(gone <-chan error, frames <-chan KeeperFrame) {
	if l.conn.expect(leaveMax) != nil || l.write(NodeFrame{Leave: true}) != nil {
		return
	}
	if half, ok := l.conn.Conn.(interface{ CloseWrite() error }); ok {
		if half.CloseWrite() != nil {
			return
		}
	}
	late := time.NewTimer(leaveMax)
	defer late.Stop()
	for {
		select {
		case <-frames:
		case <-gone:
			return
		case <-late.C:
			return
		}
	}
}

// Bounds of a session's times.
const (
	beatMin  = 10 * time.Millisecond
	beatMax  = 5 * time.Minute
	silentIn = 3 // beats without a word after which a keeper counts as gone
	leaveMax = 500 * time.Millisecond
)

// farewell is a Bye as an error.
type farewell struct{ Bye }

func (f *farewell) Error() string { return "the keeper closed the session: " + f.Reason }

// talk is the state of one connection, used by the session's goroutine only.
type talk struct {
	*Session
	*link
	beat  time.Duration // 0 until the welcome
	of    string        // cluster, from the welcome on
	next  *time.Timer   // of a beat
	heard time.Time     // last word of the keeper since the welcome

	tokens []Token // of which more are to come
}

// talk says hello and then serves the connection until it ends.
func (s *Session) talk(ctx context.Context, l *link) (heard time.Time, err error) {
	done := make(chan struct{})
	frames, ended := make(chan KeeperFrame), make(chan error, 1)
	go l.read(frames, ended, done) // ended by closing done and the connection
	defer l.conn.Close()
	defer close(done)
	t := &talk{Session: s, link: l, next: time.NewTimer(time.Hour)}
	t.next.Stop()
	defer func() { t.next.Stop(); s.said.again(t.heard.Add(-t.beat)) }()
	if err := t.write(NodeFrame{Hello: new(s.h.Hello(false))}); err != nil {
		return time.Time{}, err
	}
	for {
		var said <-chan struct{}
		if t.beat > 0 { // nothing is said to a keeper that has not taken us
			said = s.said.ready
		}
		select {
		case <-ctx.Done():
			if t.beat > 0 && t.flush() == nil && !errors.Is(context.Cause(ctx), ErrHandedOver) {
				l.leave(ended, frames)
			}
			return t.heard, ctx.Err()
		case err := <-ended:
			return t.heard, err
		case f := <-frames:
			err = t.hear(f)
		case <-t.next.C:
			err = t.sendBeat()
		case <-said:
			err = t.flush()
		}
		if err != nil {
			return t.heard, err
		}
	}
}

// hear does what a frame asks for. Fields of later builds are ignored.
func (t *talk) hear(f KeeperFrame) error {
	if t.beat > 0 {
		t.heard = time.Now()
	}
	if f.Bye != nil {
		return &farewell{*f.Bye}
	}
	if f.Need != "" {
		if err := t.write(NodeFrame{Hello: new(t.h.Hello(f.Need == "definition"))}); err != nil {
			return err
		}
	}
	if f.Welcome != nil {
		if err := t.welcome(f.Welcome); err != nil {
			return err
		}
	}
	if h, ok := t.h.(DocumentHandler); ok && f.Document != nil {
		h.Document(*f.Document)
	}
	if u, ok := f.update(); ok {
		if t.beat == 0 || f.NowMS <= 0 {
			return errors.New("the keeper sent knob values before its welcome frame, or without a timestamp")
		}
		u.Cluster = t.of
		if err := t.write(NodeFrame{Ack: new(t.h.Update(u))}); err != nil {
			return err
		}
	}
	if f.Tokens != nil {
		t.tokens = append(t.tokens, f.Tokens.List...)
		if h, ok := t.h.(TokenHandler); ok && !f.Tokens.More {
			h.Tokens(t.tokens)
			t.tokens = nil
		}
	}
	if h, ok := t.h.(PeerHandler); ok && f.Peers != nil {
		h.Peers(*f.Peers)
	}
	if f.Check != nil {
		c := t.h.Check(*f.Check)
		c.ID = f.Check.ID
		return t.write(NodeFrame{Checked: &c})
	}
	return nil
}

// update returns what a frame says about values.
func (f *KeeperFrame) update() (Update, bool) {
	switch {
	case f.Knobs != nil:
		u := Update{Full: true, Revision: f.Knobs.Revision, Position: f.Knobs.Position, Now: f.NowMS,
			Knobs: make(map[string]*Held, len(f.Knobs.Knobs))}
		for name, h := range f.Knobs.Knobs {
			u.Knobs[name] = &h
		}
		return u, true
	case f.Delta != nil:
		return Update{Revision: f.Delta.Revision, Position: f.Delta.Position, Now: f.NowMS, Knobs: f.Delta.Knobs}, true
	}
	return Update{}, false
}

func (t *talk) welcome(w *Welcome) error {
	beat := time.Duration(w.BeatMS) * time.Millisecond
	if beat < beatMin || beat > beatMax {
		return errors.New("the keeper's welcome frame has an invalid heartbeat interval")
	}
	t.beat, t.heard, t.of = beat, time.Now(), w.Cluster
	if err := t.conn.expect(silentIn * beat); err != nil {
		return err
	}
	t.welcomed(w.Member)
	t.log.Info("session with the keeper established", "leader", w.Member, "cluster", w.Cluster, "beat", beat.String())
	if err := t.sendBeat(); err != nil {
		return err
	}
	return t.flush()
}

// sendBeat gives a sign of life, and plans the next: a little early at random,
// so that nodes that came together do not beat together for long.
func (t *talk) sendBeat() error {
	t.next.Reset(backoff.Between(t.beat*8/10, t.beat))
	return t.write(NodeFrame{Beat: new(t.h.Beat())})
}

// flush writes what was said.
func (t *talk) flush() error {
	for {
		f, ok := t.said.take(time.Now())
		if !ok {
			return nil
		}
		if err := t.write(f); err != nil {
			return err
		}
	}
}
