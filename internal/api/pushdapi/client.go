package pushdapi

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/dialaddr"
)

// Ports of an address that names none: of a node's private listener, and of its API
// for other machines, which https means.
const (
	PrivatePort = "7401"
	APIPort     = "7403"
)

// Bounds of what a client reads, in bytes. A node that answers more is not
// believed.
const (
	BodyMax    = 64 << 20 // one JSON answer
	LineMax    = 1 << 20  // one line of a stream
	ProfileMax = 1 << 30  // one profile
)

// Options tune a Client. The zero value is ready to use.
type Options struct {
	// Timeout bounds one request that is not a stream or a profile; 0 is 5 s.
	Timeout time.Duration
	// AliveTimeout, if not 0, is for a node that may be dead. Before each request, the node must respond to a trivial
	// one within this time. The request itself has the full Timeout, because the node may wait for its peers.
	AliveTimeout time.Duration
	// CheckRelease refuses all requests to a node of a release before build.Oldest. It costs one request at first.
	CheckRelease bool
	// UserAgent names the program in the node's log; empty is "pushdapi".
	UserAgent string
	// Token is sent as bearer by TLS and to this machine, to nobody else.
	Token string
	TLS   *tls.Config // of https addresses; nil is the system's roots
	// Name is what the node is called, if that is known.
	Name string
	// Closed is why the node cannot be asked at all: every request gives it.
	Closed error
	// Wrap, if set, can replace each new connection.
	Wrap func(net.Conn) net.Conn
}

// Client asks one node. It is safe for concurrent use.
type Client struct {
	addr    string
	name    string
	base    string
	timeout time.Duration
	alive   time.Duration
	agent   string
	token   string // "" where somebody could read it on the way
	http    *http.Client
	release *releaseCheck // nil without Options.CheckRelease
}

// New returns a client of the node at addr: the path of its admin socket
// (see dialaddr.IsSocket), a
// private address HOST:PORT, a bare HOST (port 7401) or a URL, https for a node's
// API (port 7403). It connects on the first request.
func New(addr string, o Options) *Client {
	if o.Timeout <= 0 {
		o.Timeout = 5 * time.Second
	}
	if o.UserAgent == "" {
		o.UserAgent = "pushdapi"
	}
	network, target, base := Target(addr)
	dialer := &net.Dialer{Timeout: o.Timeout}
	tr := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if o.Closed != nil {
				return nil, o.Closed
			}
			conn, err := dialer.DialContext(ctx, network, target)
			if err == nil && o.Wrap != nil {
				conn = o.Wrap(conn)
			}
			return conn, err
		},
		TLSClientConfig:     o.TLS,
		TLSHandshakeTimeout: o.Timeout,
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     90 * time.Second,
		DisableCompression:  true,
	}
	c := &Client{addr: addr, name: o.Name, base: base, timeout: o.Timeout, alive: o.AliveTimeout, agent: o.UserAgent, http: &http.Client{Transport: tr}}
	if o.CheckRelease {
		c.release = &releaseCheck{}
	}
	if host, _, _ := net.SplitHostPort(target); strings.HasPrefix(base, "https:") || host == "localhost" || net.ParseIP(host).IsLoopback() {
		c.token = o.Token
	}
	return c
}

// Target says how an address is dialled: network ("unix" or "tcp"), address,
// and the base URL of requests.
func Target(addr string) (network, target, base string) {
	if rest, ok := strings.CutPrefix(addr, "unix:"); ok {
		return "unix", strings.TrimPrefix(rest, "//"), "http://pushd"
	}
	if dialaddr.IsSocket(addr) {
		return "unix", addr, "http://pushd"
	}
	scheme, port := "http://", PrivatePort
	addr = strings.TrimPrefix(dialaddr.Normalize(addr), scheme)
	if rest, ok := strings.CutPrefix(addr, "https://"); ok {
		scheme, port, addr = "https://", APIPort, rest
	}
	host, _, _ := strings.Cut(addr, "/")
	path := addr[len(host):]
	if _, _, err := net.SplitHostPort(host); err != nil {
		host = net.JoinHostPort(strings.Trim(host, "[]"), port)
	}
	return "tcp", host, scheme + host + path
}

// Addr returns the address the client was made with.
func (c *Client) Addr() string { return c.addr }

// Name is what the node is called, "" if the client was not told.
func (c *Client) Name() string { return c.name }

// SendsToken reports whether the client's requests carry a token.
func (c *Client) SendsToken() bool { return c.token != "" }

// Close drops idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// get asks for path and decodes the JSON answer into out.
func (c *Client) get(ctx context.Context, path string, query url.Values, out any) error {
	return c.do(ctx, http.MethodGet, path, query, nil, out)
}

// do sends one bounded request. in (nil for none) is sent as JSON, the answer
// is decoded into out unless that is nil.
func (c *Client) do(ctx context.Context, method, path string, query url.Values, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return fmt.Errorf("encode request: %w", err)
		}
		body = bytes.NewReader(b)
	}
	resp, err := c.open(ctx, method, path, query, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var answer bytes.Buffer
	if _, err := copyMost(&answer, resp.Body, BodyMax); err != nil {
		return fmt.Errorf("read response to %s %s: %w", method, path, err)
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(answer.Bytes(), out); err != nil {
		return fmt.Errorf("the response to %s %s is not a valid pushd response: %w", method, path, err)
	}
	return nil
}

// open sends a request and returns the response with a 2xx status; any other
// status becomes an *Error. The caller closes the body.
func (c *Client) open(ctx context.Context, method, path string, query url.Values, body io.Reader) (*http.Response, error) {
	err := c.checkAlive(ctx)
	if err == nil {
		err = c.checkRelease(ctx)
	}
	if err != nil {
		return nil, err
	}
	u := c.base + path
	if len(query) > 0 {
		u += "?" + query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, method, u, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", c.agent)
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, plain(err)
	}
	if resp.StatusCode >= 200 && resp.StatusCode < 300 {
		return resp, nil
	}
	defer resp.Body.Close()
	return nil, errorOf(resp)
}

// checkAlive implements Options.AliveTimeout. A refusal counts as a response.
func (c *Client) checkAlive(ctx context.Context) error {
	if c.alive == 0 {
		return nil
	}
	quick := *c
	quick.timeout, quick.alive, quick.release = c.alive, 0, nil
	err := quick.get(ctx, "/v1/version", nil, nil)
	if _, refused := errors.AsType[*Error](err); refused {
		return nil
	}
	return err
}

// errorOf reads the error body of a response; a body that is none of pushd's
// becomes an Error with the code "http".
func errorOf(resp *http.Response) error {
	b, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	e := &Error{}
	if json.Unmarshal(b, e) != nil || e.Message == "" {
		text := strings.TrimSpace(string(b))
		if i := strings.IndexByte(text, '\n'); i >= 0 {
			text = text[:i]
		}
		if len(text) > 200 {
			text = text[:200]
		}
		e = &Error{Code: "http", Message: strings.TrimSuffix(resp.Status+": "+text, ": ")}
	}
	e.Status = resp.StatusCode
	return e
}

// plain takes the URL out of a transport error: it repeats what the caller
// knows, and for a unix socket it names a host that does not exist.
func plain(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

// copyMost copies at most limit bytes and refuses more.
func copyMost(w io.Writer, r io.Reader, limit int64) (int64, error) {
	n, err := io.Copy(w, io.LimitReader(r, limit+1))
	if err == nil && n > limit {
		err = fmt.Errorf("the response is larger than %d bytes", limit)
	}
	return n, err
}
