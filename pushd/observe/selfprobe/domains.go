package selfprobe

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// Domains is what a Checker needs to log in through the fleet's public addresses.
type Domains struct {
	// Names returns the public URLs and the recorded domains.
	Names func() []string
	// Token returns a client token that all nodes accept, or "" if another node makes these tests.
	Token func() string
	// Certificates returns those that this node serves to clients.
	Certificates func() []tls.Certificate
	// Dialect says how the clients of the node's other protocol log in. It returns the zero value if there is none.
	Dialect func() DialectLogin
	// Dial connects to host:443. It is nil except in tests.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// DialectLogin describes a login in a protocol.Dialect.
type DialectLogin struct {
	Path, Query string
	Greeting    string // is part of the first frame after a success
	Only        bool   // the node admits no other clients
}

// checkDomains logs in as a user would, through DNS, the load balancer and TLS.
func (c *Checker) checkDomains(ctx context.Context, _ Target) {
	names, token := c.c.Domains.Names(), c.c.Domains.Token()
	if token == "" {
		return
	}
	var running sync.WaitGroup
	for _, name := range names {
		running.Go(func() {
			err := c.logIn(ctx, name, token)
			switch {
			case err == nil:
				c.c.Paths.Report(name, "", "")
			case ctx.Err() == nil:
				c.c.Paths.Report(name, reasonOf(err), fmt.Sprintf("%s cannot log in there (%v)", c.c.Node, err))
			}
		})
	}
	running.Wait()
}

// reasonOf returns the code of a node that had no room for the login, and otherwise "login".
func reasonOf(err error) string {
	var refusal pushdapi.Error
	status, refused := errors.AsType[*client.StatusError](err)
	if refused && json.Unmarshal(status.Body, &refusal) == nil && slices.Contains([]string{"max_conns", "busy", "address"}, refusal.Code) {
		return refusal.Code
	}
	return "login"
}

func (c *Checker) logIn(ctx context.Context, name, token string) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	err := c.logInAsClients(ctx, pushdapi.TestURL(name), token)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("no response within %v", c.timeout)
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return wrapped.Err
	}
	return err
}

// logInAsClients follows a dispatch address, and uses the dialect at a site that serves no other.
func (c *Checker) logInAsClients(ctx context.Context, text, token string) error {
	address, err := pushdapi.PublicURL(text)
	if err != nil {
		return err
	}
	address.RawQuery = "user=" + pushdapi.CheckUser(token)
	if strings.HasSuffix(text, wire.PathDispatch) {
		return c.logInByDispatch(ctx, address, token)
	}
	dialect := c.c.Domains.Dialect()
	if !dialect.Only {
		_, err = c.firstFrame(ctx, address, "ws", token)
		if status, refused := errors.AsType[*client.StatusError](err); dialect.Path == "" || !refused || status.Code != http.StatusNotFound {
			return err
		}
	}
	address = withPath(address, dialect.Path)
	address.RawQuery = dialect.Query
	frame, err := c.firstFrame(ctx, address, "ws", token)
	if err == nil && !bytes.Contains(frame, []byte(dialect.Greeting)) {
		return fmt.Errorf("the first frame is %.200s", frame)
	}
	return err
}

func (c *Checker) logInByDispatch(ctx context.Context, address *url.URL, token string) error {
	response, err := c.firstFrame(ctx, withPath(address, wire.PathDispatch), "stream", token)
	if err != nil {
		return err
	}
	var where pushdapi.Dispatch
	if json.Unmarshal(response, &where) != nil || len(where.URLs) == 0 {
		return errors.New("the response names no node")
	}
	node, err := pushdapi.PublicURL(where.URLs[0])
	if err != nil || address.Scheme == "https" && node.Scheme != "https" { // the libraries refuse it too
		return fmt.Errorf("clients cannot use the address %.100q", where.URLs[0])
	}
	node.RawQuery = address.RawQuery
	_, err = c.firstFrame(ctx, node, "ws", token)
	return err
}

// withPath replaces the /connect at the end of an address.
func withPath(address *url.URL, path string) *url.URL {
	other := *address
	other.Path = strings.TrimSuffix(other.Path, wire.Path) + path
	return &other
}

func (c *Checker) firstFrame(ctx context.Context, address *url.URL, protocol, token string) ([]byte, error) {
	transport := &http.Transport{DialContext: c.c.Domains.Dial, TLSClientConfig: &tls.Config{
		InsecureSkipVerify: true, // replaced by VerifyConnection
		VerifyConnection:   func(s tls.ConnectionState) error { return c.verify(address.Hostname(), s.PeerCertificates) },
	}}
	defer transport.CloseIdleConnections()
	conn, err := client.Dial(ctx, address.String(), client.DialOptions{Protocol: protocol, Token: token, Transport: transport})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Next(0)
}

// verify also trusts the node's own certificates, whose issuer the host need not know.
func (c *Checker) verify(domain string, chain []*x509.Certificate) error {
	options := x509.VerifyOptions{DNSName: domain, Intermediates: x509.NewCertPool(), CurrentTime: time.Now()}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	if slices.ContainsFunc(c.c.Domains.Certificates(), func(own tls.Certificate) bool { return bytes.Equal(own.Certificate[0], chain[0].Raw) }) {
		options.Roots = x509.NewCertPool()
		options.Roots.AddCert(chain[0])
	}
	_, err := chain[0].Verify(options)
	return err
}
