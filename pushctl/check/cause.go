package check

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// causes has the advice for each cause. An unsure cause stops a test but is no evidence that clients fail.
var causes = map[string]struct {
	advice string
	unsure bool
}{
	"dns":                {advice: "The name does not resolve. Check its DNS record."},
	"port_closed":        {advice: "Nothing listens on this port, or a firewall rejects it. Check the address and the firewall."},
	"firewall":           {advice: "A firewall drops the port, or the host is unreachable. Allow the port from this machine. A proxy at its connection limit can look the same."},
	"intermediate":       {advice: "The server sends no intermediate certificate. Serve the full chain (fullchain.pem), or set SSL_CERT_FILE for a private CA."},
	"certificate":        {advice: "Serve a valid certificate for this name, or set SSL_CERT_FILE for a private CA."},
	"tls":                {advice: "The TLS handshake fails. Check that the port serves TLS."},
	"tls_version":        {advice: "TLS 1.3 works but TLS 1.2 does not, so older clients cannot connect. Enable TLS 1.2 in the proxy, or pass --tls13-only if this is intended."},
	"tls_stalled":        {advice: "The server answers small packets, but the TLS handshake stalls. Check for an MTU hole, or a queue of handshakes."},
	"proxy_limit":        {advice: "The proxy takes TCP connections but does not serve them. Check its connection limit (maxconn, worker_connections), and that it reaches the nodes."},
	"proxy_full":         {advice: "The nodes still have clients, but this address takes no new connections. The proxy is probably at its connection limit (maxconn, worker_connections). Otherwise, a firewall drops new connections."},
	"store":              {advice: "Back ends cannot publish stored messages. See pushctl store."},
	"proxy_upstream":     {advice: "The proxy has no node for the request. Check its node addresses, its health checks and its limit for each server (maxconn)."},
	"rate_limit":         {advice: "A proxy limits the rate of requests or the connections of an address. Raise that limit."},
	"not_accepting":      {advice: "The node does not answer new connections. Check its file descriptor limit, its load and the accept.* knobs in pushctl status."},
	"node":               {advice: "A node fails this check too, and the address may lead to it. Repair that node first."},
	"unreliable":         {advice: "Some connections stall while others work. Check for packet loss, or one bad server behind the address."},
	"cors":               {advice: "Browsers will not accept the response. Add the origin to cors.allow_origins (pushctl config set settings --merge, or pushfleetd --cors-allow-origins), and let proxies forward the CORS headers."},
	"upgrade_stripped":   {advice: `A proxy removes the Upgrade header. Forward "Upgrade" and "Connection" over HTTP/1.1.`},
	"buffering":          {advice: `A proxy probably buffers the response. In nginx, set "proxy_buffering off" for /connect.`},
	"idle_closed":        {advice: "A proxy or NAT closes idle connections. Raise its timeout above heartbeat.ws.interval."},
	"mtu":                {advice: "Small messages arrive but large ones do not, which suggests an MTU hole. Allow ICMP or clamp the TCP MSS."},
	"refused":            {advice: "The server refuses or closes the connection. See pushctl closed, and the log of any proxy."},
	"publish":            {advice: "The node does not accept the message. See pushctl status."},
	"resume":             {advice: "A missed message was not replayed. Check pushctl status, the replay.* knobs, and that any proxy forwards the query."},
	"no_delivery":        {advice: "See pushctl status, and check that the address leads to this fleet."},
	"proxy_protocol":     {advice: "The proxy sends the PROXY protocol to a node's plain port. Compare send-proxy or proxy_protocol with each node's listeners."},
	"query_dropped":      {advice: "The nodes resume, but through this address they do not see ?resume=1. Let the proxy forward the query string."},
	"resume_elsewhere":   {advice: "Each node resumes its own clients, but not through this address. See pushctl status, and check that the proxy forwards the whole query."},
	"foreign_node":       {advice: "Every node has the check's token, but only some servers behind this address accept it. Look for a node of another fleet in the load balancer's pool."},
	"partition":          {advice: "Some nodes cannot reach each other, so messages miss the clients of other nodes. See pushctl status."},
	"credential":         {"The check's token was refused. Check all nodes, and forward the Authorization header.", true},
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
	case errors.Is(err, errOrigin):
		return "cors"
	case app.IsTimeout(err) && step == "60 KB message": // the hole may also be on the way to the server API
		return "mtu"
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
	case step == "resume" && !s.responded:
		return s.unanswered()
	case step == "resume" && s.pos == "" && s.node == "":
		return "query_dropped"
	case step == "resume":
		return "resume"
	case app.IsTimeout(err) && s.node == "" && (s.name == "sse" || s.name == "stream"):
		return "buffering"
	case step == "connect" && !s.responded:
		return s.unanswered()
	}
	return "no_delivery"
}

func (s *session) refusalCause(refusal *client.StatusError) string {
	var body struct{ Code, Error string }
	byProxy := json.Unmarshal(refusal.Body, &body) != nil && s.node == ""
	switch {
	case body.Code == "cross_origin":
		return "cors"
	case body.Code == "bad_head" && strings.Contains(body.Error, "PROXY"):
		return "proxy_protocol"
	case byProxy && refusal.Code >= http.StatusBadGateway:
		return "proxy_upstream"
	case byProxy && refusal.Code == http.StatusTooManyRequests:
		return "rate_limit"
	case refusal.Code == http.StatusUnauthorized:
		return "credential"
	case s.protocol() == "ws" && (refusal.Code == http.StatusBadRequest || refusal.Code == http.StatusUpgradeRequired):
		return "upgrade_stripped"
	}
	return "refused"
}

func describe(err error) string {
	if refusal, ok := errors.AsType[*client.StatusError](err); ok {
		return fmt.Sprintf("HTTP %d %.240s", refusal.Code, bytes.Join(bytes.Fields(refusal.Body), []byte(" ")))
	}
	if app.IsTimeout(err) && !errors.Is(err, errPublish) {
		return "timed out"
	}
	return err.Error()
}
