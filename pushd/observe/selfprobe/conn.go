package selfprobe

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
)

// dialer reaches the node as a client does.
type dialer struct {
	addr  string
	proxy bool // the connection begins with a PROXY header
	tls   bool // and then speaks TLS
}

// dialer chooses a client address; false: this process is trusted by none.
func (p *Probe) dialer() (*dialer, bool) {
	effort := func(l *reactor.Listener) (n int) {
		if l.Proxy {
			n += 2
		}
		if l.TLS {
			n++
		}
		return n
	}
	l := slices.MinFunc(p.Listeners(), func(a, b *reactor.Listener) int { return effort(a) - effort(b) })
	a := l.Addr
	if a.Addr().IsUnspecified() {
		loopback := netip.AddrFrom4([4]byte{127, 0, 0, 1})
		if a.Addr().Is6() {
			loopback = netip.IPv6Loopback()
		}
		a = netip.AddrPortFrom(loopback, a.Port())
	}
	if l.Proxy && !slices.ContainsFunc(p.Trusted, func(t netip.Prefix) bool { return t.Contains(a.Addr()) }) {
		return nil, false
	}
	return &dialer{a.String(), l.Proxy, l.TLS}, true
}

// answer is a refusal: the node serves, but not this.
type answer struct{ status int }

func (a *answer) Error() string { return fmt.Sprintf("responded with status %d", a.status) }

// conn is an open stream. It is read all the time: broadcasts come by it,
// too, and a probe must not be the slowest client of its node.
type conn struct {
	net.Conn
	lines *bufio.Scanner
	got   chan uint64 // the last message to the probe; closed when the stream ends
}

// lineMax bounds a frame in bytes.
const lineMax = 4 << 20

// dial opens a stream and waits for its first frame: who has seen it can be
// reached.
func (d *dialer) dial(ctx context.Context, user, token string) (c *conn, err error) {
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", d.addr)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			raw.Close()
		}
	}()
	defer bound(ctx, raw)()
	if d.proxy {
		if _, err := io.WriteString(raw, "PROXY UNKNOWN\r\n"); err != nil {
			return nil, err
		}
	}
	if d.tls {
		// Of itself the node has nothing to fear, whatever names its certificates have.
		raw = tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
	}
	if _, err := raw.Write(d.request(user, token)); err != nil {
		return nil, err
	}
	r := bufio.NewReader(raw)
	res, err := http.ReadResponse(r, nil)
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		res.Body.Close()
		return nil, &answer{res.StatusCode}
	}
	c = &conn{raw, bufio.NewScanner(res.Body), make(chan uint64, 1)}
	c.lines.Buffer(nil, lineMax)
	if !c.lines.Scan() {
		return nil, cmp.Or(c.lines.Err(), net.ErrClosed)
	}
	go c.read([]byte(user)) // ends with the connection
	return c, nil
}

func (d *dialer) request(user, token string) []byte {
	var b bytes.Buffer
	// A shadow would not take it without the mark of a tee.
	fmt.Fprintf(&b, "GET /connect?user=%s HTTP/1.1\r\nHost: %s\r\nPush-Tee: 1\r\nAuthorization: Bearer %s\r\n\r\n", url.QueryEscape(user), d.addr, token)
	return b.Bytes()
}

// read keeps the newest message of the user in got.
func (c *conn) read(user []byte) {
	defer close(c.got)
	for c.lines.Scan() {
		var m struct{ Data json.RawMessage }
		if !bytes.Contains(c.lines.Bytes(), user) || json.Unmarshal(c.lines.Bytes(), &m) != nil {
			continue
		}
		if n, err := strconv.ParseUint(string(m.Data), 10, 64); err == nil {
			select {
			case <-c.got:
			default:
			}
			c.got <- n
		}
	}
}

// await waits until message n comes.
func (c *conn) await(ctx context.Context, n uint64) error {
	for {
		select {
		case m, ok := <-c.got:
			switch {
			case !ok:
				return net.ErrClosed
			case m == n:
				return nil
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// bound ends what the connection waits for when ctx is done, until end.
func bound(ctx context.Context, c net.Conn) (end func() bool) {
	return context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
}
