package config

import (
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

// TLSOn tells whether any client address speaks TLS.
func (c *Config) TLSOn() bool { return len(c.ListenTLS)+len(c.ListenBoth) > 0 }

func (c *Config) checkTLS(add settings.Adder, readFile func(string) ([]byte, error)) {
	t := &c.TLS
	if c.Auth == nodeconfig.AuthCert && t.ClientCA == "" && !c.requires(configitem.ClientCA) {
		add("auth.mode", "no client CA is configured, so no client could connect: add --tls-client-ca, or --require-config client_ca")
	}
	switch {
	case !c.TLSOn():
		if len(t.Certs)+len(t.Keys) > 0 || t.ClientCA+t.TicketSecret != "" {
			add("listen_tls", "the other TLS settings have no effect without an address: add --listen-tls IP:PORT")
		}
		return
	case len(t.Certs) == 0 && !c.requires(configitem.Certificates) || len(t.Certs) != len(t.Keys):
		add("tls.cert", "there are %d certificates and %d keys: set --tls-cert and --tls-key, one key for each certificate in the same order, or add --require-config certificates", len(t.Certs), len(t.Keys))
		return
	}
	for _, p := range t.Pairs() {
		settings.CheckPair(add, "tls.cert", p.Cert, p.Key, readFile)
	}
	if t.ClientCA != "" && c.Auth == nodeconfig.AuthNone {
		add("tls.client_ca", "client certificates are not checked while auth is none: set --auth cert, or jwt for both tokens and certificates")
	}
	if t.ClientCA != "" {
		text, err := readFile(t.ClientCA)
		if err == nil {
			_, err = tlsfile.Roots(t.ClientCA, text)
		}
		if err != nil {
			add("tls.client_ca", "%s", err)
		}
	}
	if t.TicketSecret != "" {
		text, err := readFile(t.TicketSecret)
		if err == nil {
			err = tlsfile.CheckSecret(text)
		}
		if err != nil {
			add("tls.ticket_secret_file", "%s", err)
		}
	}
}
