// Package tally counts what happens outside the event loops in the node's meters: the connections of back ends, and
// the results of the store.
package tally

import (
	"net"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
)

// BackEnds counts the outcomes of connections to the API.
type BackEnds struct{ Outcomes *outcome.Meter }

// Handshake counts a TLS handshake, which has succeeded if err is nil.
func (b BackEnds) Handshake(peer net.Addr, err error) {
	if err == nil {
		b.Outcomes.Succeeded(pushdapi.RequestAPITLS, "")
		return
	}
	reason, counts := tlsconn.Reason(err)
	if tcp, ok := peer.(*net.TCPAddr); ok && counts {
		b.Outcomes.Refused(pushdapi.RequestAPITLS, "", reason, outcome.Client{Addr: tcp.AddrPort().Addr(), Detail: err.Error()})
	}
}

// Slow counts a slow or abandoned request to publish.
func (b BackEnds) Slow(peer net.Addr, reason string) {
	var client outcome.Client
	if tcp, ok := peer.(*net.TCPAddr); ok {
		client.Addr = tcp.AddrPort().Addr()
	}
	b.Outcomes.Failed(pushdapi.RequestSlowPublish, "", reason, client)
}
