//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	random "math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gobwas/ws"
)

// longAbsence outlasts a position, a token and a silent connection.
const longAbsence = 90 * time.Second

// habits describe how a client and the services around it behave.
type habits struct {
	life      time.Duration // of a visit, on average
	away      time.Duration // between two visits; 0 leaves that to the crowd
	readPause time.Duration // after each message
	loss      float64       // of the packets from the node; at 1, attempts to connect do not arrive either
	wrongKey  bool          // the login service signs with an unknown key
	noRights  bool          // its tokens allow no group
	blocked   bool          // it connects from blockedNetwork
	frozen    bool          // it reads nothing, although its user waits
	buffered  bool          // a proxy holds back its stream, so it gives up after 8 s
	throws    bool          // its handler fails at every message
	noAcks    bool
	noGroups  bool

	ending   absence              // of each visit, if away is set; 0 is closing
	patience time.Duration        // replaces the 8 s of buffered
	release  string               // replaces the client's version
	header   string               // see link
	signer   string               // replaces the header of its tokens
	claims   func(map[string]any) // changes its tokens
	reaches  func() bool          // runs before each attempt, which fails on false
	stage    string               // at which reaches fails; "" is connect
	survives func(*link) bool     // runs before each message, at which the client crashes on false
}

// absence is the way in which a user has left.
type absence int

const (
	present absence = iota
	closing
	suspending // the kernel acknowledges, and nobody reads
	vanishing  // no packet arrives or leaves
)

// phone is the client of one user, on any device. It resumes, acknowledges and returns by itself.
type phone struct {
	w                  *world
	index              int
	user, app          string
	groups             []string
	home               *node
	device             device
	transport, version string
	network, subnet    byte
	poorLink           bool
	roundTrip          time.Duration // without a poor link

	changed chan struct{} // wakes the goroutine that waits in awake

	mu      sync.Mutex
	habits  habits
	link    *link // the latest one
	absence absence
	expired bool        // its next attempt has an old token
	visit   *time.Timer // ends the visit

	returned     atomic.Bool               // its user has opened it since its last attempt ended
	unackedSince atomic.Pointer[time.Time] // when it first left a stored message unacknowledged

	pos       string
	groupsPos map[string]string

	down, nextReport time.Time // down is the first attempt since the last connection
	reported         bool      // an outage since then
}

func newPhone(w *world, i int, r *random.Rand) *phone {
	p := &phone{w: w, index: i, app: "shop", home: w.fleet[i%w.nodes], groupsPos: map[string]string{}, changed: make(chan struct{}, 1)}
	w.crowd.equip(p, r)
	p.subnet = byte(i / 100)
	if i >= w.users-w.tinyApp {
		p.app = "admin"
	} else if i >= w.users-w.tinyApp-w.smallApp {
		p.app = "chat"
	}
	p.user = fmt.Sprintf("%s:u%d", p.app, i)
	p.groups = []string{fmt.Sprintf("%s:room%d", p.app, i/w.roomSize)}
	if w.mixed {
		p.groups = append(p.groups, fmt.Sprintf("%s:team%d", p.app, i%7))
		if i%50 == 0 {
			p.habits.readPause = 100 * time.Millisecond
		} else if i%2 == 0 { // many knobs act only on a new connection
			p.habits.life = 10 * time.Second
			p.habits.away = 2 * time.Second
		}
	}
	return p
}

func (p *phone) get() habits {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.habits
}

func (p *phone) set(change func(*habits)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.habits)
	p.applyLoss()
	p.notify()
}

func (p *phone) notify() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// applyLoss needs the lock.
func (p *phone) applyLoss() {
	switch {
	case p.link == nil:
	case p.absence == vanishing:
		p.link.lose(1)
	case p.poorLink:
		p.link.lose(max(0.05, p.habits.loss))
	default:
		p.link.lose(p.habits.loss)
	}
}

// drop ends the connection without a close frame, against the user's wish.
func (p *phone) drop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.link != nil && p.absence == present {
		p.link.socket.Close()
	}
}

// beginVisit needs the lock.
func (p *phone) beginVisit() {
	p.absence = present
	p.notify()
	p.visit = time.AfterFunc(5*time.Second+time.Duration(random.ExpFloat64()*float64(p.habits.life)), func() { p.w.crowd.endVisit(p) })
}

// leave ends a visit for a time, unless the user is away already.
func (p *phone) leave(how absence, away time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.absence != present || p.visit == nil || p.w.ctx.Err() != nil {
		return
	}
	p.visit.Stop()
	p.absence = how
	p.w.records.leave(p)
	p.applyLoss()
	if how == closing && p.link != nil && p.habits.loss < 1 {
		p.link.hangUp()
	}
	time.AfterFunc(away, func() { p.comeBack(away) })
}

func (p *phone) comeBack(after time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.returned.Store(true)
	p.expired = after >= longAbsence
	if p.link != nil && p.habits.loss < 1 && (p.absence != suspending || p.expired) {
		p.link.socket.Close()
	}
	if after < longAbsence/3 {
		p.w.records.comeBack(p, true)
	} else { // the gap at its return covers the time that the client needs to connect
		time.AfterFunc(time.Second, p.expectMessages)
	}
	p.beginVisit()
}

func (p *phone) expectMessages() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.absence == present {
		p.w.records.comeBack(p, false)
	}
}

// awake waits until the client runs and has a network. It returns false at the end of the test.
func (p *phone) awake() bool {
	for {
		p.mu.Lock()
		runs := p.absence == present && !p.habits.frozen && p.habits.loss < 1
		p.mu.Unlock()
		if runs || p.w.ctx.Err() != nil {
			return p.w.ctx.Err() == nil
		}
		select {
		case <-p.changed:
		case <-p.w.ctx.Done():
		}
	}
}

// run begins at a random time. The first visits of a large crowd end before the last begin, so that it needs fewer
// descriptors than it has users.
func (p *phone) run() {
	pause(p.w.ctx, random.N(max(2*time.Second, time.Duration(p.w.users)*4*time.Millisecond)))
	for backoff := time.Second; p.awake(); {
		began := time.Now()
		wasExpired := p.connect()
		if time.Since(began) > 5*time.Second {
			backoff = time.Second
		}
		switch {
		case wasExpired || p.returned.Swap(false):
		case p.w.route != nil:
			pause(p.w.ctx, random.N(backoff))
			backoff = min(2*backoff, 30*time.Second)
		case time.Since(began) < time.Second:
			pause(p.w.ctx, time.Second+random.N(2*time.Second))
		}
	}
}

func (p *phone) token(h habits, expired bool) string {
	secret, claims := p.w.secret, map[string]any{"sub": p.user, "iat": time.Now().Unix(), "exp": time.Now().Add(2 * time.Hour).Unix(), "binds": p.groups, "iss": "first"}
	if h.wrongKey {
		secret = append([]byte("x"), secret...)
	}
	if h.noRights {
		claims["binds"] = []string{}
	}
	if h.claims != nil {
		h.claims(claims)
	}
	if expired {
		claims["exp"] = time.Now().Add(-time.Minute).Unix()
	}
	payload, _ := json.Marshal(claims) // these types always encode
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(cmp.Or(h.signer, `{"alg":"HS256"}`))) + "." + encode(payload)
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(text))
	return text + "." + encode(mac.Sum(nil))
}

func (p *phone) query(expired bool) string {
	query := "resume=1&gaps=lost&client=" + cmp.Or(p.get().release, p.version) + "&token=" + p.token(p.get(), expired)
	if p.pos != "" {
		query += "&last=" + p.pos
	}
	if p.get().noGroups {
		return query
	}
	for _, group := range p.groups {
		query += "&subscribe=" + group
		if p.groupsPos[group] != "" {
			query += "@" + p.groupsPos[group]
		}
	}
	return query
}

// dial uses a small receive buffer, like that of a phone on a slow network.
func (p *phone) dial() (*link, error) {
	small := func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 16<<10) })
	}
	network, n := p.network, p.home
	if p.get().blocked {
		network = blockedNetwork
	}
	if n.closed.Load() {
		n = p.w.fleet[0]
	}
	address := n.clients
	if p.w.route != nil {
		address = p.w.route(p)
	}
	from := &net.TCPAddr{IP: net.IPv4(127, network, p.subnet, byte(1+p.index%100))}
	socket, err := (&net.Dialer{LocalAddr: from, Control: small, Timeout: 8 * time.Second, KeepAlive: -1}).DialContext(p.w.ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	l := &link{socket: socket.(*net.TCPConn), in: bufio.NewReader(socket), isWebSocket: p.transport == "ws", header: p.get().header, delay: p.roundTrip}
	if p.poorLink {
		l.delay = 300 * time.Millisecond
	}
	return l, socket.SetReadDeadline(time.Now().Add(8 * time.Second))
}

// connect runs one connection, and reports whether its token had expired.
func (p *phone) connect() (expired bool) {
	if p.down.IsZero() {
		p.down = time.Now()
	}
	if h := p.get(); h.reaches != nil && !h.reaches() {
		p.reportOutage(cmp.Or(h.stage, "connect"))
		return false
	}
	l, err := p.dial()
	if err != nil {
		p.reportOutage("connect")
		return false
	}
	p.down = time.Time{}
	defer l.socket.Close()
	defer context.AfterFunc(p.w.ctx, func() { l.socket.Close() })()
	p.mu.Lock()
	p.link = l
	expired = p.expired
	p.expired = false
	p.applyLoss()
	p.mu.Unlock()
	for {
		body, err := l.request(p.query(expired), p.transport)
		if err != nil || p.read(l, body) != io.EOF || p.transport != "poll" {
			p.awake() // a client without a network cannot close its connection
			return expired
		}
	}
}

func (p *phone) reportOutage(stage string) {
	if waited := time.Since(p.down); waited >= 5*time.Second {
		p.reported = true
		p.report(stage, waited)
	}
}

// endReport says that the client has connected, as our libraries do after the report of an outage.
func (p *phone) endReport() {
	if p.reported && p.w.forward != nil {
		go p.w.forward(p.user, `{"stage":"open"}`) // ends with the request
	}
	p.reported = false
}

// report sends a report as often as our libraries do, if the clients of the world report at all.
func (p *phone) report(stage string, waited time.Duration) {
	if p.w.forward != nil && time.Now().After(p.nextReport) {
		p.nextReport = time.Now().Add(min(90*time.Second, 15*time.Second+waited))
		p.w.forward(p.user, fmt.Sprintf(`{"stage":%q,"reason":"error","waited_ms":%d,"client":%q}`, stage, waited.Milliseconds(), p.version))
	}
}

// read handles the frames of one session.
func (p *phone) read(l *link, body *bufio.Reader) error {
	if p.get().buffered {
		_ = l.socket.SetReadDeadline(time.Now().Add(cmp.Or(p.get().patience, 8*time.Second)))
		_, err := io.Copy(io.Discard, body)
		return err
	}
	for {
		text, isPing, err := l.next(body)
		switch {
		case !p.awake() || err != nil:
			return err
		case isPing:
			l.send(ws.OpPong, text)
		case p.crashes(l, text):
			l.write(ws.OpClose, ws.NewCloseFrameBody(ws.StatusProtocolError, ""))
			return io.ErrUnexpectedEOF
		default:
			p.endReport()
			p.handle(l, text)
		}
	}
}

func (p *phone) crashes(l *link, frame []byte) bool {
	survives := p.get().survives
	return survives != nil && bytes.Contains(frame, []byte(`"pad"`)) && !survives(l)
}

func (p *phone) handle(l *link, text []byte) {
	var f struct {
		Type, Pos, Group, Gpos string
		Time                   json.RawMessage // of a stored message
		Data                   *struct{ N int }
	}
	if json.Unmarshal(text, &f) != nil {
		return
	}
	isFirst := p.pos == "" && f.Pos != ""
	p.pos = cmp.Or(f.Pos, p.pos)
	if f.Group != "" && (f.Gpos != "" || f.Type == "gap") {
		p.groupsPos[f.Group] = f.Gpos
	}
	switch {
	case isFirst:
		p.mu.Lock()
		p.w.records.comeBack(p, false)
		p.beginVisit()
		p.mu.Unlock()
	case f.Type == "drain":
		l.hangUp()
	case f.Type == "" && p.get().throws:
		p.report("handler", 0)
	case f.Type == "" && f.Data != nil:
		p.w.records.receive(p, f.Data.N)
		h := p.get()
		if f.Time != nil && !h.noAcks {
			l.send(ws.OpText, fmt.Appendf(nil, `{"type":"ack","pos":%q}`, p.pos))
		}
		if f.Time != nil && h.noAcks {
			p.unackedSince.CompareAndSwap(nil, new(time.Now()))
		}
		if h.readPause > 0 {
			pause(p.w.ctx, h.readPause)
		}
	}
}
