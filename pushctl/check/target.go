package check

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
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
	if t.idle > 0 {
		names = append(names, "idle")
	}
	results := make([]result, len(names))
	var running sync.WaitGroup
	for i, name := range names {
		running.Go(func() { results[i] = t.exercise(ctx, name) })
	}
	running.Wait()
	a.Tests = append(a.Tests, results...)
	return a
}

// reach tests what all transports need: a TCP connection, and the public certificate.
func (t *target) reach(ctx context.Context) result {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	start := time.Now()
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(t.url.Hostname(), cmp.Or(t.url.Port(), t.url.Scheme)))
	if err != nil {
		return result{Name: "network"}.failed(dialCause(err), err.Error())
	}
	defer socket.Close()
	if t.url.Scheme != "https" {
		return result{Name: "network", State: stateOK, Steps: []timing{since("connect", start)}}
	}
	config := cmp.Or(t.tls, &tls.Config{}).Clone()
	config.ServerName = t.url.Hostname()
	secure := tls.Client(socket, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		return result{Name: "certificate"}.failed(tlsCause(err), err.Error())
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
