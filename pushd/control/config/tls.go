package config

import (
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

const groupTLS = "TLS for clients"

// TLS names the files of client addresses that speak TLS. Each certificate has
// the key at its place.
type TLS struct {
	Certs, Keys  []string // PEM files
	ClientCA     string   // "" = clients need no certificate
	TicketSecret string   // "" = the nodes share random keys
}

// Pairs are the certificates with their keys; c must have been checked.
func (t *TLS) Pairs() (pairs []tlsfile.Pair) {
	for i, cert := range t.Certs {
		pairs = append(pairs, tlsfile.Pair{Cert: cert, Key: t.Keys[i]})
	}
	return pairs
}

// TLSOn tells whether any client address speaks TLS.
func (c *Config) TLSOn() bool { return len(c.ListenTLS)+len(c.ListenBoth) > 0 }

func tlsKeys() []key {
	return []key{
		{Name: "listen_tls", Flag: "listen-tls", Group: groupTLS, Arg: "IP:PORT", Help: "address on which to listen for https:// and wss:// clients; repeatable",
			Value: settings.Addrs(func(c *Config) *[]string { return &c.ListenTLS })},
		{Name: "listen_proxy_tls", Flag: "listen-proxy-tls", Group: groupTLS, Arg: "IP:PORT", Help: "like --listen-proxy, but for TLS connections that the proxy passes through without decrypting them; repeatable",
			Value: settings.Addrs(func(c *Config) *[]string { return &c.ListenBoth })},
		{Name: "tls.cert", Flag: "tls-cert", Group: groupTLS, Arg: "FILE", Help: "PEM certificate with its chain, reloaded when it changes. If you give several, the node chooses by the requested server name (SNI), and uses the first if none matches",
			Value: settings.Literals(func(c *Config) *[]string { return &c.TLS.Certs })},
		{Name: "tls.key", Flag: "tls-key", Group: groupTLS, Arg: "FILE", Help: "PEM private key; one for each --tls-cert, in the same order",
			Value: settings.Literals(func(c *Config) *[]string { return &c.TLS.Keys })},
		{Name: "tls.client_ca", Flag: "tls-client-ca", Group: groupTLS, Arg: "FILE", Help: "PEM CA certificates for mutual TLS; a client with a valid certificate needs no token, and the certificate identifies the user",
			Value: settings.Text(func(c *Config) *string { return &c.TLS.ClientCA })},
		{Name: "tls.ticket_secret_file", Flag: "tls-ticket-secret-file", Group: groupTLS, Arg: "FILE", Help: "derive the keys of TLS session tickets from this secret of at least 32 bytes (default: the nodes share random keys)",
			Value: settings.Text(func(c *Config) *string { return &c.TLS.TicketSecret })},
	}
}

func (c *Config) checkTLS(add settings.Adder, readFile func(string) ([]byte, error)) {
	t := &c.TLS
	if c.Auth == AuthCert && t.ClientCA == "" && !c.requires(configitem.ClientCA) {
		add("auth.mode", "no client CA is configured, so no client could connect: add --tls-client-ca")
	}
	switch {
	case !c.TLSOn():
		if len(t.Certs)+len(t.Keys) > 0 || t.ClientCA+t.TicketSecret != "" {
			add("listen_tls", "the other TLS settings have no effect without an address: add --listen-tls IP:PORT")
		}
		return
	case len(t.Certs) == 0 && !c.requires(configitem.Certificates) || len(t.Certs) != len(t.Keys):
		add("tls.cert", "there are %d certificates and %d keys: set --tls-cert and --tls-key, one key for each certificate in the same order", len(t.Certs), len(t.Keys))
		return
	}
	for _, p := range t.Pairs() {
		settings.CheckPair(add, "tls.cert", p.Cert, p.Key, readFile)
	}
	if t.ClientCA != "" && c.Auth == AuthNone {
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
