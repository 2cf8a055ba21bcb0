// Package testacme runs Pebble, the ACME server for tests, in the test's process. Pebble gets its own DNS server, so
// it connects only to the address that the test chooses.
package testacme

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
	"github.com/miekg/dns"

	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// Domain is a name that cannot exist on the internet.
const Domain = "push.test"

// Server runs until the test ends.
type Server struct {
	Directory string // URL
	CAFile    string // verifies Directory
	RootFile  string // verifies the issued certificates, which last 90 days
	Issuer    *x509.Certificate
	Issued    atomic.Int64 // requests to finalize an order

	target atomic.Pointer[string]
}

// Start listens on an IP address. Pebble validates challenges at tlsPort of that address, until Resolve changes it.
func Start(t testing.TB, ip string, tlsPort int) *Server {
	t.Helper()
	t.Setenv("PEBBLE_VA_NOSLEEP", "1")
	t.Setenv("PEBBLE_WFE_NONCEREJECT", "0")
	t.Setenv("PEBBLE_AUTHZREUSE", "0") // Pebble still reuses 1 % of the authorizations, so do not count challenges
	dir := t.TempDir()
	files := tlstest.New(t).Issue(dir, ip)
	s := &Server{CAFile: files.CA, RootFile: filepath.Join(dir, "pebble-root.pem")}
	s.Resolve(ip)

	quiet, store := log.New(io.Discard, "", 0), db.NewMemoryStore()
	authority := ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {ValidityPeriod: 90 * 24 * 3600}})
	s.Issuer = authority.GetIntermediateCert(0).Cert
	front := wfe.New(quiet, store, va.New(quiet, 0, tlsPort, false, s.startDNS(t), store), authority, nil, false, false, 0, 0)
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err := errors.Join(err, os.WriteFile(s.RootFile, authority.GetRootCert(0).PEM(), 0o644)); err != nil {
		t.Fatal(err)
	}
	routes := front.Handler()
	counted := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/finalize-order/") {
			s.Issued.Add(1)
		}
		routes.ServeHTTP(w, r)
	})
	server := &httptest.Server{Listener: listen(t, ip), Config: &http.Server{Handler: counted, ErrorLog: quiet},
		TLS: &tls.Config{Certificates: []tls.Certificate{pair}}}
	server.StartTLS()
	t.Cleanup(server.Close)
	s.Directory = server.URL + wfe.DirectoryPath
	return s
}

// Resolve makes all names resolve to an IPv4 address.
func (s *Server) Resolve(ip string) { s.target.Store(&ip) }

// Flags returns the flags of pushctl init for Domain and this server.
func (s *Server) Flags() []string {
	return []string{"--domain", Domain, "--acme-directory", s.Directory, "--acme-ca", s.CAFile}
}

func (s *Server) startDNS(t testing.TB) (address string) {
	l := listen(t, "127.0.0.1")
	t.Cleanup(func() { l.Close() })
	answer := func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		if q := query.Question[0]; q.Qtype == dns.TypeA {
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: q.Qclass}, A: net.ParseIP(*s.target.Load())}}
		}
		_ = w.WriteMsg(reply)
	}
	go func() { _ = dns.ActivateAndServe(l, nil, dns.HandlerFunc(answer)) }() // ends with the listener
	return l.Addr().String()
}

func listen(t testing.TB, ip string) net.Listener {
	l, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		t.Fatal(err)
	}
	return l
}
