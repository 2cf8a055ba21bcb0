package check

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// target is one address at which clients connect.
type target struct {
	node    string // empty for the public address
	url     *url.URL
	skip    string           // why the address cannot be tested
	api     *pushdapi.Client // publishes the messages
	grant   pushdapi.CheckGrant
	tls     *tls.Config   // nil verifies with the system's authorities
	timeout time.Duration // of each step
	idle    time.Duration
	origin  string // of the web page that the test acts as; may be empty
	tls12   bool   // must be accepted

	problems []pushdapi.Problem // of the node
	links    []pushdapi.Link    // of the node
	clients  int64              // of the node, or of all nodes for the public address
}

// storeResults takes the node's word, because a stored test message would stay in the store.
func (t *target) storeResults() []result {
	for _, p := range t.problems {
		if p.Code == pushdapi.ProblemStoreUnavailable {
			return []result{result{Name: "store"}.failed("store", p.Message)}
		}
	}
	return nil
}

func (t *target) test(ctx context.Context) address {
	if t.skip != "" {
		return address{Node: t.node, Tests: []result{skipped(t.skip)}}
	}
	a := address{Node: t.node, URL: t.url.String(), Tests: []result{t.reach(ctx)}}
	if a.Tests[0].State != stateOK {
		return a
	}
	names := []string{"websocket", "sse", "stream", "poll"}
	results := make([]result, len(names))
	var running sync.WaitGroup
	for i, name := range names {
		running.Go(func() { results[i] = t.exercise(ctx, name) })
	}
	running.Wait()
	a.Tests = append(a.Tests, results...)
	a.Tests = append(a.Tests, t.olderTLS(ctx)...)
	return a
}

// olderTLS returns a failure if the address refuses clients that lack TLS 1.3.
func (t *target) olderTLS(ctx context.Context) []result {
	if !t.tls12 || t.url.Scheme != "https" {
		return nil
	}
	older := *t
	older.tls = cmp.Or(t.tls, &tls.Config{}).Clone()
	older.tls.MaxVersion = tls.VersionTLS12
	wantsCertificate := false // which fails a handshake of TLS 1.2, but not one of TLS 1.3
	older.tls.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		wantsCertificate = true
		return &tls.Certificate{}, nil
	}
	r := older.reach(ctx)
	if r.State == stateOK || wantsCertificate {
		return nil
	}
	r.Name = "TLS 1.2"
	if r.Cause == "tls" {
		r = r.failed("tls_version", r.Detail)
	}
	return []result{r}
}

// reach tests what all transports need: a TCP connection, and the public certificate.
func (t *target) reach(ctx context.Context) result {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	start := time.Now()
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(t.url.Hostname(), cmp.Or(t.url.Port(), t.url.Scheme)))
	if err != nil {
		return result{Name: "network"}.failed(t.unreached(err), err.Error())
	}
	defer socket.Close()
	if t.url.Scheme != "https" {
		return result{Name: "network", State: stateOK, Steps: []timing{since("connect", start)}}
	}
	config := cmp.Or(t.tls, &tls.Config{}).Clone()
	config.ServerName = t.url.Hostname()
	secure := tls.Client(socket, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		cause := tlsCause(err)
		if app.IsTimeout(err) {
			cause = t.silenceCause(socket.RemoteAddr())
		}
		return result{Name: "certificate"}.failed(cause, err.Error())
	}
	left := time.Until(secure.ConnectionState().PeerCertificates[0].NotAfter)
	if left < 0 {
		return result{Name: "certificate"}.failed("certificate", "the certificate has expired")
	}
	chain := "complete chain"
	if config.InsecureSkipVerify {
		chain = "name and chain not verified"
	}
	return result{Name: "certificate", State: stateOK, Detail: fmt.Sprintf("%s, %d days left", chain, int(left.Hours()/24))}
}

// silenceCause explains a TLS handshake that timed out. A handshake needs large packets, but a server that accepts
// connections rejects plain HTTP with a small one.
func (t *target) silenceCause(addr net.Addr) string {
	socket, err := net.DialTimeout("tcp", addr.String(), t.timeout)
	if err != nil {
		return "tls"
	}
	defer socket.Close()
	err = socket.SetDeadline(time.Now().Add(t.timeout))
	if err == nil {
		_, err = io.WriteString(socket, "GET / HTTP/1.0\r\n\r\n")
	}
	if err == nil {
		_, err = socket.Read(make([]byte, 1))
	}
	if app.IsTimeout(err) {
		return t.unanswered()
	}
	return "tls_stalled"
}

// unanswered is the cause of a TCP connection that gets no response.
func (t *target) unanswered() string {
	if t.node == "" {
		return "proxy_limit"
	}
	return "not_accepting"
}

// unreached is the cause of a failed dial. A proxy whose listen queue is full drops packets as a firewall does.
func (t *target) unreached(err error) string {
	cause := dialCause(err)
	if cause == "firewall" && app.IsTimeout(err) && t.node == "" && t.clients > 0 {
		return "proxy_full"
	}
	return cause
}
