package identity

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// formerWait limits one exchange with a former host.
const formerWait = 3 * time.Second

// FormerRunning returns "NAME (ADDRESS)" for each host whose keeper or node responds. It recognizes them by their
// keys, which outlast rotations of the CA, and which another machine at the same address does not have.
func FormerRunning(ctx context.Context, hosts []keeperapi.FormerHost) []string {
	running := make([]string, len(hosts))
	var probes sync.WaitGroup
	for i, h := range hosts {
		probes.Go(func() { // ends after two handshakes
			if holdsKey(ctx, net.JoinHostPort(h.Address, keeperapi.Port), h.KeeperKey) || holdsKey(ctx, net.JoinHostPort(h.Address, keeperapi.NodeAPIPort), h.NodeKey) {
				running[i] = h.Name + " (" + h.Address + ")"
			}
		})
	}
	probes.Wait()
	return slices.DeleteFunc(running, func(name string) bool { return name == "" })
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

// holdsKey completes the handshake even with another key, so that a new host at the address logs no errors.
func holdsKey(ctx context.Context, address string, key []byte) bool {
	secure := onlyKey(key)
	verify := secure.VerifyConnection
	secure.VerifyConnection = nil
	c, err := (&tls.Dialer{NetDialer: &net.Dialer{Timeout: formerWait}, Config: secure}).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer c.Close()
	return verify(c.(*tls.Conn).ConnectionState()) == nil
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
