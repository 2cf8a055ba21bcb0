package config

import (
	"path/filepath"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/settings"
)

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
