package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// KeeperSocket is the path of the embedded member's socket.
func (c *Config) KeeperSocket() string {
	if c.Keeper.Socket != "" {
		return c.Keeper.Socket
	}
	return filepath.Join(filepath.Dir(c.AdminSocket), "keeper.sock")
}

// KeeperDir is where the embedded member keeps its log.
func (c *Config) KeeperDir() string { return filepath.Join(c.StateDir, "keeper") }

// KeeperClient returns how keepers are asked. The token and the roots must be readable now. They are
// read again for each request; while a file cannot be used, as in the middle of a rotation, the last
// good values stay in use.
func (c *Config) KeeperClient(readFile func(string) ([]byte, error)) (keeperapi.ClientOptions, error) {
	o, err := c.readKeeperFiles(readFile)
	var mu sync.Mutex
	last := o
	o.Credentials = func() (string, *tls.Config) {
		mu.Lock()
		defer mu.Unlock()
		if now, err := c.readKeeperFiles(readFile); err == nil {
			last = now
		}
		return last.Token, last.TLS
	}
	return o, err
}

func (c *Config) readKeeperFiles(readFile func(string) ([]byte, error)) (keeperapi.ClientOptions, error) {
	var o keeperapi.ClientOptions
	if c.Keeper.TokenFile != "" {
		token, err := textfile.ReadToken(readFile, c.Keeper.TokenFile)
		if err != nil {
			return o, fmt.Errorf("keeper_token_file: %w", err)
		}
		o.Token = token
		if token == "" {
			return o, fmt.Errorf("keeper_token_file: %s must contain exactly one token: save the token printed by pushctl keeper tokens add in it", c.Keeper.TokenFile)
		}
	}
	if c.Keeper.CA != "" {
		b, err := readFile(c.Keeper.CA)
		if err != nil {
			return o, fmt.Errorf("keeper_ca: %w", err)
		}
		roots, err := tlsfile.Roots(c.Keeper.CA, b)
		if err != nil {
			return o, fmt.Errorf("keeper_ca: %w", err)
		}
		o.TLS = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	return o, nil
}

// checkKeeperAddress returns what is wrong with the address of a keeper.
func checkKeeperAddress(addr string) error {
	network, target, base := keeperapi.Target(addr)
	if network == "unix" {
		if !filepath.IsAbs(target) && !strings.HasPrefix(target, "@") {
			return fmt.Errorf("%q: specify an absolute path to a keeper's socket", addr)
		}
		return nil
	}
	scheme, _, _ := strings.Cut(base, "://")
	host, port, err := net.SplitHostPort(target)
	number, bad := strconv.ParseUint(port, 10, 16)
	ip, _ := netip.ParseAddr(host)
	switch {
	case err != nil || bad != nil || host == "" || strings.ContainsAny(host, " /?#@"):
		return fmt.Errorf("%q is not a keeper address: write HOST:PORT such as 10.0.0.1:%s", addr, keeperapi.Port)
	case number == 0:
		return fmt.Errorf("%q: port 0 is not valid; a keeper's API usually has port %s", addr, keeperapi.Port)
	case scheme != "http" && scheme != "https":
		return fmt.Errorf("%q: keepers support http and https, not %s", addr, scheme)
	case scheme == "http" && host != "localhost" && !ip.IsLoopback():
		return errors.New(addr + " would be contacted without TLS, so anyone on the network could change knobs: use https:// and give the keeper a certificate")
	}
	return nil
}

// labelsMax bounds the labels of a node, as keepers do.
const labelsMax = 32

func (c *Config) checkKeeper(add settings.Adder, ports *settings.Ports, readFile func(string) ([]byte, error)) {
	k := &c.Keeper
	checkLabels(add, k.Labels)
	if c.Drill && c.Fleet.NATS != "" {
		add("drill", "a drill would change the store on that NATS, which the original fleet uses: remove --nats")
	}
	if c.Shadow && c.Fleet.NATS != "" {
		add("shadow", "a shadow would write mirrored messages into the store on that NATS, where real users get them: remove --nats; --inbox 1 gives the shadow its own store")
	}
	if k.Embedded() {
		c.checkEmbedded(add, ports)
	} else if !k.Off() {
		checkFollowed(add, k.Addresses)
		if c.Shadow {
			add("shadow", "a shadow cannot use a fleet's keepers, because its knobs could change during an experiment: remove --keeper to use the embedded keeper, or use --keeper off; pushctl invite --shadow sets up a shadow on another machine")
		}
	}
	if k.Embedded() || k.Off() {
		for _, f := range []struct{ key, path string }{{"keeper_token_file", k.TokenFile}, {"keeper_ca", k.CA}, {"identity_dir", k.IdentityDir}} {
			if f.path != "" && (f.key != "identity_dir" || !c.JoinedShadow()) {
				add(f.key, "this setting applies only to external keepers: add --keeper HOST:PORT, or remove the setting")
			}
		}
		return
	}
	if _, err := c.KeeperClient(readFile); err != nil {
		key, text, _ := strings.Cut(err.Error(), ": ")
		add(key, "%s", text)
	}
}

// JoinedShadow reports whether the node is a shadow that was set up with pushctl join. It gets only its
// certificate and the operators' tokens from the fleet's keepers.
func (c *Config) JoinedShadow() bool { return c.Shadow && c.Keeper.Off() && c.Keeper.IdentityDir != "" }

func checkFollowed(add settings.Adder, addresses []string) {
	for i, a := range addresses {
		switch {
		case a == nodeconfig.KeeperOff:
			add("keeper", "off cannot be combined with keeper addresses: specify either addresses or off")
		case slices.Contains(addresses[:i], a):
			add("keeper", "%s is listed twice: list each keeper once", a)
		default:
			if err := checkKeeperAddress(a); err != nil {
				add("keeper", "%s", err)
			}
		}
	}
}

// checkEmbedded looks at the member inside. It has no certificates, so it
// stays on this machine.
func (c *Config) checkEmbedded(add settings.Adder, ports *settings.Ports) {
	for _, l := range []struct{ key, text string }{{"keeper_api", c.Keeper.API}, {"keeper_raft", c.Keeper.Raft}} {
		if a, ok := ports.Take(l.key, l.text); ok && !a.Addr().IsLoopback() {
			add(l.key, "%s can be reached from other machines, and the embedded keeper has no TLS: keep it on 127.0.0.1, or run a separate keeper and pass its address with --keeper", l.text)
		}
	}
	path := c.KeeperSocket()
	settings.CheckSocket(add, "keeper_socket", path)
	if path == c.AdminSocket {
		add("keeper_socket", "%s is already used by admin_socket: give each its own path", path)
	}
}

// Forms that keepers take, see keeper/state.
var (
	labelName  = regexp.MustCompile(`^[A-Za-z0-9_.:/@-]{1,64}$`)
	labelValue = regexp.MustCompile(`^[A-Za-z0-9_.:/@-]{1,128}$`)
)

func checkLabels(add settings.Adder, labels []string) {
	if len(labels) > labelsMax {
		add("labels", "%d labels exceed the limit of %d: remove some", len(labels), labelsMax)
	}
	seen := map[string]bool{}
	for _, l := range labels {
		name, value, ok := strings.Cut(l, "=")
		switch {
		case !ok:
			add("labels", "%q is not a label: write NAME=VALUE such as app=shop", l)
		case name == "node" || name == "canary":
			add("labels", "%q: node and canary are reserved for scopes: choose another label name", l)
		case !labelName.MatchString(name) || !labelValue.MatchString(value):
			add("labels", "%q: use letters, digits and _.:/@- only, at most 64 for the name and 128 for the value", l)
		case seen[name]:
			add("labels", "%s is given twice: a node has one value per label", name)
		}
		seen[name] = true
	}
}
