package selfprobe

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Domains is what a Checker needs to log in through the fleet's public addresses.
type Domains struct {
	// Names returns the public URLs and the recorded domains.
	Names func() []string
	// Token returns a client token that all nodes accept, or "" if another node makes these tests.
	Token func() string
	// Certificates returns those that this node serves to clients.
	Certificates func() []tls.Certificate
	// Dial connects to host:443. It is nil except in tests.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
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
				c.c.Paths.Report(name, "login", fmt.Sprintf("%s cannot log in there (%v)", c.c.Node, err))
			}
		})
	}
	running.Wait()
}

func (c *Checker) logIn(ctx context.Context, name, token string) error {
	address, err := pushdapi.PublicURL(pushdapi.TestURL(name))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	transport := &http.Transport{DialContext: c.c.Domains.Dial, TLSClientConfig: &tls.Config{
		InsecureSkipVerify: true, // replaced by VerifyConnection
		VerifyConnection:   func(s tls.ConnectionState) error { return c.verify(address.Hostname(), s.PeerCertificates) },
	}}
	defer transport.CloseIdleConnections()
	address.RawQuery = "user=" + pushdapi.CheckUser(token)
	conn, err := client.Dial(ctx, address.String(), client.DialOptions{Token: token, Transport: transport})
	if err == nil {
		_, err = conn.Next(0) // the hello
		conn.Close()
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("no response within %v", c.timeout)
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return wrapped.Err
	}
	return err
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
