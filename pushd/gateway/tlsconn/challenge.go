package tlsconn

import (
	"crypto/tls"
	"slices"
)

// challengeProtocol is the ALPN protocol with which an ACME server validates a domain (RFC 8737).
const challengeProtocol = "acme-tls/1"

// SetChallenges sets the certificates that prove control of a domain. Only an ACME server's handshake gets them.
func (s *Server) SetChallenges(certs []tls.Certificate) { s.challenges.Store(&certs) }

// challengeConfig implements tls.Config.GetConfigForClient.
func (s *Server) challengeConfig(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	certs := s.challenges.Load()
	if certs == nil || !slices.Contains(hello.SupportedProtos, challengeProtocol) {
		return nil, nil
	}
	for _, cert := range *certs {
		if cert.Leaf.VerifyHostname(hello.ServerName) == nil {
			return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{challengeProtocol},
				Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: true}, nil
		}
	}
	return nil, nil
}
