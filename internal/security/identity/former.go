package identity

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
)

// formerWait limits one exchange with a former host.
const formerWait = 3 * time.Second

// FormerRunning returns "NAME (ADDRESS)" for each host at whose address another line of the fleet runs. That is a
// server with the host's key, or with a generated CA of ca's lineage and none of this line's own keys.
func FormerRunning(ctx context.Context, hosts []keeperapi.FormerHost, ca keeperapi.CA, own [][]byte) []string {
	if len(hosts) == 0 {
		return nil
	}
	lineage := pki.Lineage("", ca.Cert+pki.Issuers(ca)+ca.Retired)
	runs := func(host, port string, key []byte) bool {
		chain := chainAt(ctx, net.JoinHostPort(host, port))
		holds := func(key []byte) bool { return bytes.Equal(chain[0].RawSubjectPublicKeyInfo, key) }
		return len(chain) > 0 && (holds(key) || pki.ShareKey(lineage, chain) && !slices.ContainsFunc(own, holds))
	}
	running := make([]string, len(hosts))
	var probes sync.WaitGroup
	for i, h := range hosts {
		probes.Go(func() { // ends after two handshakes
			if runs(h.Address, keeperapi.Port, h.KeeperKey) || runs(h.Address, keeperapi.NodeAPIPort, h.NodeKey) {
				running[i] = h.Name + " (" + h.Address + ")"
			}
		})
	}
	probes.Wait()
	slices.Sort(running) // a host can be listed once for each restore
	return slices.DeleteFunc(slices.Compact(running), func(name string) bool { return name == "" })
}

// NotifyFormer tells the running keepers of the hosts that a restored copy of their fleet runs here.
func NotifyFormer(ctx context.Context, hosts []keeperapi.FormerHost) {
	ctx, cancel := context.WithTimeout(ctx, formerWait)
	defer cancel()
	var requests sync.WaitGroup
	for _, h := range hosts {
		requests.Go(func() { // ends with ctx
			c := keeperapi.NewClient([]string{"https://" + net.JoinHostPort(h.Address, keeperapi.Port)}, keeperapi.ClientOptions{TLS: onlyKey(h.KeeperKey)})
			defer c.Close()
			_ = c.NotifyRestored(ctx, h.Hash) // most hosts are gone, and the caller repeats this
		})
	}
	requests.Wait()
}

// chainAt returns a server's unverified certificates, or nil. It completes the handshake, so the server logs no errors.
func chainAt(ctx context.Context, address string) []*x509.Certificate {
	secure := &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true} // nothing is sent
	c, err := (&tls.Dialer{NetDialer: &net.Dialer{Timeout: formerWait}, Config: secure}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil
	}
	defer c.Close()
	return c.(*tls.Conn).ConnectionState().PeerCertificates
}

func onlyKey(key []byte) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13,
		InsecureSkipVerify: true, // the key identifies the server
		VerifyConnection: func(s tls.ConnectionState) error {
			if !bytes.Equal(s.PeerCertificates[0].RawSubjectPublicKeyInfo, key) {
				return &tls.CertificateVerificationError{Err: errors.New("another host has this address")}
			}
			return nil
		}}
}
