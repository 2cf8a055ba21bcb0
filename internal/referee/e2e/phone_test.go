//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	random "math/rand/v2"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/client/backend"
)

// habits describe how a phone and the services around it behave.
type habits struct {
	life, away time.Duration // of a connection and of the time between two, on average
	readPause  time.Duration // after each message
	wrongKey   bool          // the login service signs with an unknown key
	noRights   bool          // its tokens allow no group
	cutOff     bool          // its attempts to connect do not reach a node
	blocked    bool          // it connects from 127.2.0.0/16
	frozen     bool          // it reads nothing
	noAcks     bool
	gone       bool // its user has left
}

// phone is the client of one user. It resumes, acknowledges and returns by itself.
type phone struct {
	w         *world
	index     int
	user, app string
	groups    []string
	home      *node

	mu        sync.Mutex
	habits    habits
	socket    net.Conn // nil while it is not connected
	connected bool     // it has had its hello
	resting   bool     // it has closed its connection on purpose

	pos       string
	groupsPos map[string]string
}

func newPhone(w *world, i int) *phone {
	p := &phone{w: w, index: i, app: "shop", home: w.fleet[i%w.nodes], habits: habits{life: w.life, away: 2 * time.Second}, groupsPos: map[string]string{}}
	if i >= w.users-w.smallApp {
		p.app = "chat"
	}
	p.user, p.groups = fmt.Sprintf("%s:u%d", p.app, i), []string{fmt.Sprintf("%s:room%d", p.app, i/w.roomSize)}
	if w.mixed {
		p.groups = append(p.groups, fmt.Sprintf("%s:team%d", p.app, i%7))
	}
	if w.mixed && i%25 == 0 {
		p.habits.readPause = 100 * time.Millisecond
	}
	return p
}

func (p *phone) wants(group string) bool { return slices.Contains(p.groups, group) }

// address puts eight users into each network.
func (p *phone) address() net.IP {
	provider := byte(1)
	if p.get().blocked {
		provider = 2
	}
	return net.IPv4(127, provider, byte(p.index/8), byte(1+p.index%8))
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
}

// hangUp ends the connection with a close frame, as an application does.
func (p *phone) hangUp() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.connected {
		p.resting = true
		_ = wsutil.WriteClientMessage(p.socket, ws.OpClose, ws.NewCloseFrameBody(ws.StatusNormalClosure, ""))
	}
}

// drop ends the connection without a close frame. resting says that the user does not mind, as in a tunnel.
func (p *phone) drop(resting bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.socket != nil {
		p.resting = resting
		p.socket.Close()
	}
}

func (p *phone) run() {
	ctx := p.w.ctx
	p.w.records.leave(p)
	for away := random.N(2 * time.Second); pause(ctx, away); away = time.Duration((0.5 + random.Float64()) * float64(p.get().away)) {
		h := p.get()
		if h.gone {
			continue
		}
		p.w.records.comeBack(p)
		if !h.cutOff {
			p.session(h)
		}
		p.mu.Lock()
		if p.resting {
			p.w.records.leave(p)
		}
		p.socket, p.connected, p.resting = nil, false, false
		p.mu.Unlock()
	}
}

func (p *phone) url(h habits) string {
	secret, claims := p.w.secret, backend.Claims{User: p.user, TTL: time.Hour, Binds: p.groups}
	if h.wrongKey {
		secret = append([]byte("x"), secret...)
	}
	if h.noRights {
		claims.Binds = nil
	}
	token, err := backend.SignToken(secret, claims)
	if err != nil {
		panic(err)
	}
	n := p.home
	if n.closed.Load() {
		n = p.w.fleet[0]
	}
	url := fmt.Sprintf("ws://%s/connect?resume=1&gaps=lost&token=%s", n.clients, token)
	if p.pos != "" {
		url += "&last=" + p.pos
	}
	for _, group := range p.groups {
		url += "&subscribe=" + group
		if p.groupsPos[group] != "" {
			url += "@" + p.groupsPos[group]
		}
	}
	return url
}

// dial uses a small receive buffer, like that of a phone on a slow network.
func (p *phone) dial(ctx context.Context, network, address string) (net.Conn, error) {
	small := func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 16<<10) })
	}
	return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: p.address()}, Control: small}).DialContext(ctx, network, address)
}

// session runs one connection.
func (p *phone) session(h habits) {
	socket, buffered, _, err := ws.Dialer{NetDial: p.dial, Timeout: 8 * time.Second}.Dial(p.w.ctx, p.url(h))
	if err != nil {
		return
	}
	defer socket.Close()
	defer context.AfterFunc(p.w.ctx, func() { socket.Close() })()
	p.mu.Lock()
	p.socket = socket
	p.mu.Unlock()
	defer time.AfterFunc(5*time.Second+time.Duration(random.ExpFloat64()*float64(h.life)), p.rest).Stop()
	var in io.Reader = socket
	if buffered != nil {
		in = buffered
	}
	for {
		for p.get().frozen && pause(p.w.ctx, 200*time.Millisecond) {
		}
		header, err := ws.ReadHeader(in)
		if err != nil || header.OpCode == ws.OpClose {
			return
		}
		payload := make([]byte, header.Length)
		if _, err := io.ReadFull(in, payload); err != nil {
			return
		}
		if header.OpCode == ws.OpPing {
			p.write(ws.OpPong, payload)
		} else {
			p.handle(payload)
		}
	}
}

// rest ends a connection as phones do all the time. A phone that is behind or has a fault keeps its connection.
func (p *phone) rest() {
	switch h := p.get(); {
	case h.frozen || h.readPause > 0:
	case random.IntN(2) == 0:
		p.hangUp()
	default:
		p.drop(true)
	}
}

func (p *phone) write(op ws.OpCode, payload []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = wsutil.WriteClientMessage(p.socket, op, payload) // the next read fails too
}

func (p *phone) handle(text []byte) {
	var f struct {
		Type, Pos, Group, Gpos string
		Time                   json.RawMessage // of a stored message
		Data                   *struct{ N int }
	}
	if json.Unmarshal(text, &f) != nil {
		return
	}
	if f.Pos != "" {
		p.pos = f.Pos
	}
	if f.Group != "" && (f.Gpos != "" || f.Type == "gap") {
		p.groupsPos[f.Group] = f.Gpos
	}
	switch {
	case f.Type == "hello":
		p.mu.Lock()
		p.connected = true
		p.mu.Unlock()
	case f.Type == "drain":
		p.hangUp()
	case f.Type == "" && f.Data != nil:
		p.w.records.receive(p, f.Data.N)
		h := p.get()
		if f.Time != nil && !h.noAcks {
			p.write(ws.OpText, fmt.Appendf(nil, `{"type":"ack","pos":%q}`, p.pos))
		}
		if h.readPause > 0 {
			pause(p.w.ctx, h.readPause)
		}
	}
}
