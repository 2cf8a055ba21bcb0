package config

import (
	"cmp"
	"net"
	"path/filepath"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/settings"
)

// API is the node's side for programs and people on other machines, who show a
// token.
type API struct {
	Listen     string // IP:PORT; "" = none
	Advertise  string // HOST:PORT where they reach it; "" = Listen
	Cert, Key  string // PEM files; both empty = plain, on loopback only
	TokensFile string // of a node without keepers

	OnClientPort bool // the client listeners also serve the routes for back ends; independent of Listen
}

// On tells whether there is such a side.
func (a *API) On() bool { return a.Listen != "" }

// TLS tells whether it is asked by TLS.
func (a *API) TLS() bool { return a.Cert != "" }

// URL is where others reach the API, "" where nobody is told.
func (a *API) URL() string {
	addr := cmp.Or(a.Advertise, a.Listen)
	if host, port, err := net.SplitHostPort(addr); err == nil { // a URL allows brackets only around an IPv6 address
		addr = net.JoinHostPort(host, port)
	}
	switch {
	case addr == "" || strings.HasSuffix(addr, ":0"): // the kernel is yet to choose
		return ""
	case a.TLS():
		return "https://" + addr
	}
	return "http://" + addr
}

// TokensPath is the file of the tokens that open the API: what the keepers said
// last, or what people write.
func (c *Config) TokensPath() string {
	if c.TokensFromFile() {
		return c.API.TokensFile
	}
	return filepath.Join(c.StateDir, "tokens.json")
}

// TokensFromFile reports whether the API tokens come from the operator's file instead of the keepers.
func (c *Config) TokensFromFile() bool { return c.Keeper.Off() && !c.JoinedShadow() }

func apiKeys() []key {
	return []key{
		{Name: "api.listen", Flag: "api", Group: groupAPI, Arg: "IP:PORT", Help: `address at which other machines reach the server API and run pushctl commands, using a token. ":7403" listens on all interfaces, which requires TLS; off by default`,
			Value: settings.Addr(func(c *Config) *string { return &c.API.Listen })},
		{Name: "api.advertise", Flag: "api-advertise", Group: groupAPI, Arg: "HOST:PORT", Help: "address that other machines use, if different from --api; the certificate must contain this name",
			Value: settings.Host(func(c *Config) *string { return &c.API.Advertise })},
		{Name: "api.tls_cert", Flag: "api-tls-cert", Group: groupAPI, Arg: "FILE", Help: "PEM certificate of the API, reloaded when it changes",
			Value: settings.Text(func(c *Config) *string { return &c.API.Cert })},
		{Name: "api.tls_key", Flag: "api-tls-key", Group: groupAPI, Arg: "FILE", Help: "PEM private key of that certificate",
			Value: settings.Text(func(c *Config) *string { return &c.API.Key })},
		{Name: "api.tokens_file", Flag: "api-tokens-file", Group: groupAPI, Arg: "FILE", Help: `file of API tokens for a node that runs with "--keeper off", reloaded when it changes. Nodes that have keepers get their tokens from the keepers`,
			Value: settings.Text(func(c *Config) *string { return &c.API.TokensFile })},
		{Name: "api.on_client_port", Flag: "api-on-client-port", Group: groupAPI, Help: "also serve the API for back ends on the client addresses. Every request needs an API token or a Pusher signature, except GET /, /up and /ready. Routes for operators are not served there. Without TLS, API tokens are accepted only from this machine, --proxy-trusted and the knob conns.allow_plain",
			Value: settings.Toggle(func(c *Config) *bool { return &c.API.OnClientPort })},
		{Name: "health", Flag: "health", Group: groupAPI, Arg: "IP:PORT", Help: "address for /healthz, /readyz and /metrics, without authentication; off by default",
			Value: settings.Addr(func(c *Config) *string { return &c.Health })},
		{Name: "hosts", Flag: "host", Group: groupAPI, Arg: "NAME", Help: "additional DNS name that --private accepts, besides IP addresses and local names; repeatable",
			Value: settings.Hosts(func(c *Config) *[]string { return &c.Hosts })},
	}
}

func (c *Config) checkAPI(add settings.Adder, ports *settings.Ports, readFile func(string) ([]byte, error)) {
	if c.Health != "" {
		ports.Take("health", c.Health)
	}
	a := &c.API
	if !a.On() {
		if a.TokensFile != "" { // Pusher's signatures and privileged local users need no file
			c.checkTokens(add, readFile)
		}
		if a.Advertise+a.Cert+a.Key != "" {
			add("api.listen", "the other API settings have no effect without an address: add --api IP:PORT")
		}
		return
	}
	if at, ok := ports.Take("api.listen", a.Listen); ok {
		if !at.Addr().IsLoopback() && a.Cert == "" && a.Key == "" {
			add("api.listen", "%s can be reached from other machines, so tokens would be sent unencrypted: set --api-tls-cert and --api-tls-key, or listen on 127.0.0.1", a.Listen)
		}
		if a.Advertise == "" {
			settings.CheckReachable(add, "api.listen", at, "pushctl", "--api-advertise")
		}
	}
	settings.CheckHostPort(add, "api.advertise", a.Advertise)
	if a.Cert != "" || a.Key != "" {
		settings.CheckPair(add, "api.tls_cert", a.Cert, a.Key, readFile)
	}
	c.checkTokens(add, readFile)
}

func (c *Config) checkTokens(add settings.Adder, readFile func(string) ([]byte, error)) {
	file := c.API.TokensFile
	switch {
	case !c.TokensFromFile() && file != "":
		add("api.tokens_file", "this node gets its tokens from the keepers (pushctl keeper tokens): remove the file setting, or run with --keeper off")
	case !c.TokensFromFile():
	case file == "":
		add("api.tokens_file", "a node without keepers needs a token file: create it with pushctl keeper tokens add NAME --role ROLE --to FILE, and pass it with --api-tokens-file")
	default:
		text, err := readFile(file)
		if err == nil {
			_, err = keeperapi.ParseTokens(text)
		}
		if err != nil {
			add("api.tokens_file", "%s: %s", file, err)
		}
	}
}
