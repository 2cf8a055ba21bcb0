package pushdapi

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Poster sends requests over one connection, one at a time. It is for load generators: with http.Client, a request
// would cost them more than it costs the node. It is not safe for concurrent use.
type Poster struct {
	client  *Client
	ctx     context.Context
	conn    net.Conn // nil until the next request
	release func() bool
	in      *bufio.Reader
	out     []byte
	used    time.Time
}

const (
	postTimeout = 40 * time.Second // longer than any publish.wait
	postIdleMax = 5 * time.Second  // after which a proxy may have closed the connection
)

// NewPoster returns a Poster whose connection is closed when ctx ends.
func (c *Client) NewPoster(ctx context.Context) *Poster { return &Poster{client: c, ctx: ctx} }

// Post returns the body of the response. A status other than 2xx is an *Error.
func (p *Poster) Post(path string, body []byte) ([]byte, error) {
	if time.Since(p.used) > postIdleMax {
		p.disconnect()
	}
	p.used = time.Now()
	if p.conn == nil {
		if err := p.connect(); err != nil {
			return nil, err
		}
	}
	response, err := p.exchange(path, body)
	if err != nil {
		p.disconnect()
	}
	return response, err
}

func (p *Poster) connect() error {
	transport := p.client.http.Transport.(*http.Transport)
	conn, err := transport.DialContext(p.ctx, "", "")
	if err != nil {
		return err
	}
	p.release = context.AfterFunc(p.ctx, func() { conn.Close() })
	p.conn = conn
	if base, err := url.Parse(p.client.base); err == nil && base.Scheme == "https" {
		config := cmp.Or(transport.TLSClientConfig, &tls.Config{}).Clone()
		config.ServerName = cmp.Or(config.ServerName, base.Hostname())
		p.conn = tls.Client(conn, config)
	}
	p.in = bufio.NewReader(p.conn)
	return nil
}

func (p *Poster) disconnect() {
	if p.conn != nil {
		p.release()
		p.conn.Close()
		p.conn = nil
	}
}

func (p *Poster) exchange(path string, body []byte) ([]byte, error) {
	_, address, _ := strings.Cut(p.client.base, "://")
	host, _, _ := strings.Cut(address, "/")
	p.out = fmt.Appendf(p.out[:0], "POST %s%s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\n", address[len(host):], path, host)
	if p.client.token != "" {
		p.out = fmt.Appendf(p.out, "Authorization: Bearer %s\r\n", p.client.token)
	}
	p.out = fmt.Appendf(p.out, "Content-Length: %d\r\n\r\n%s", len(body), body)
	_ = p.conn.SetDeadline(p.used.Add(postTimeout)) // the write reports a closed connection
	if _, err := p.conn.Write(p.out); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(p.in, nil)
	if err != nil {
		return nil, err
	}
	if response.Close {
		defer p.disconnect()
	}
	if response.StatusCode/100 != 2 {
		return nil, errorOf(response)
	}
	return io.ReadAll(io.LimitReader(response.Body, BodyMax))
}
