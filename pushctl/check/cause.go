package check

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// causes has the advice for each cause. An unsure cause stops a test but is no evidence that clients fail.
var causes = map[string]struct {
	advice string
	unsure bool
}{
	"dns":                {advice: "The name does not resolve. Check its DNS record."},
	"port_closed":        {advice: "Nothing listens on this port, or a firewall rejects it. Check the address and the firewall."},
	"firewall":           {advice: "A firewall drops the port, or the host is unreachable. Allow the port from this machine."},
	"intermediate":       {advice: "The server sends no intermediate certificate. Serve the full chain (fullchain.pem), or set SSL_CERT_FILE for a private CA."},
	"certificate":        {advice: "Serve a valid certificate for this name, or set SSL_CERT_FILE for a private CA."},
	"tls":                {advice: "The TLS handshake fails. Check that the port serves TLS and, after a timeout, the path's MTU."},
	"upgrade_stripped":   {advice: `A proxy removes the Upgrade header. Forward "Upgrade" and "Connection" over HTTP/1.1.`},
	"buffering":          {advice: `A proxy probably buffers the response. In nginx, set "proxy_buffering off" for /connect.`},
	"idle_closed":        {advice: "A proxy or NAT closes idle connections. Raise its timeout above heartbeat.ws.interval."},
	"mtu":                {advice: "Small messages arrive but large ones do not, which suggests an MTU hole. Allow ICMP or clamp the TCP MSS."},
	"refused":            {advice: "The server refuses or closes the connection. See pushctl closed, and the log of any proxy."},
	"publish":            {advice: "The node does not accept the message. See pushctl status."},
	"resume":             {advice: "A missed message was not replayed. Check the replay.* knobs and pushctl status."},
	"no_delivery":        {advice: "See pushctl status, and check that the address leads to this fleet."},
	"credential":         {"The check's token was refused. Check all nodes, upgrade old ones, and forward the Authorization header.", true},
	"client_certificate": {"The listener requires a client certificate, which the check does not have.", true},
	"draining":           {"The node is draining. Check again after pushctl undrain.", true},
	"not_allowed":        {"The test message needs a token that may publish to all users, and a size limit above 60 KB.", true},
}

func dialCause(err error) string {
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return "dns"
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return "port_closed"
	}
	return "firewall"
}

func tlsCause(err error) string {
	failure, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok {
		return "tls"
	}
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	chain := failure.UnverifiedCertificates
	if unknown && len(chain) == 1 && !bytes.Equal(chain[0].RawIssuer, chain[0].RawSubject) {
		return "intermediate"
	}
	return "certificate"
}

// cause returns the likely cause of a failed step.
func (s *session) cause(step string, err error) string {
	if refusal, ok := errors.AsType[*client.StatusError](err); ok {
		return s.refusalCause(refusal)
	}
	refusal, refused := errors.AsType[*pushdapi.Error](err)
	closed, isClose := errors.AsType[*client.CloseError](err)
	switch {
	case refused && (refusal.Status == http.StatusForbidden || refusal.Status == http.StatusRequestEntityTooLarge):
		return "not_allowed"
	case errors.Is(err, errNotUpgraded):
		return "upgrade_stripped"
	case errors.Is(err, errPublish):
		return "publish"
	case strings.Contains(err.Error(), "tls: certificate required"): // crypto/tls does not export received alerts
		return "client_certificate"
	case isClose && strings.HasPrefix(closed.Reason, "drain"):
		return "draining"
	case isClose && closed.Code >= 4000:
		return "refused"
	case step == "idle":
		return "idle_closed"
	case step == "resume":
		return "resume"
	case app.IsTimeout(err) && step == "60 KB message":
		return "mtu"
	case app.IsTimeout(err) && s.node == "" && (s.name == "sse" || s.name == "stream"):
		return "buffering"
	}
	return "no_delivery"
}

func (s *session) refusalCause(refusal *client.StatusError) string {
	switch {
	case refusal.Code == http.StatusUnauthorized:
		return "credential"
	case s.protocol() == "ws" && (refusal.Code == http.StatusBadRequest || refusal.Code == http.StatusUpgradeRequired):
		return "upgrade_stripped"
	}
	return "refused"
}

func describe(err error) string {
	if refusal, ok := errors.AsType[*client.StatusError](err); ok {
		return fmt.Sprintf("HTTP %d %.120s", refusal.Code, bytes.TrimSpace(refusal.Body))
	}
	if app.IsTimeout(err) && !errors.Is(err, errPublish) {
		return "timed out"
	}
	return err.Error()
}
