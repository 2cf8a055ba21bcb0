// Package config is what does not change while pushd runs: addresses, places,
// keys. It is put together from defaults, a file, the environment and flags,
// in this order, and checked as a whole. What may change is a knob.
package config

import (
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
)

// FileDefault is read when --config is not given; it may be absent.
const FileDefault = "/etc/pushd/pushd.toml"

// Config is the static configuration of one node. Command fills and checks it;
// one made by hand should start from Default.
type Config struct {
	Listen       []string       // client addresses, IP:PORT
	ListenProxy  []string       // client addresses whose connections begin with a PROXY header
	ListenTLS    []string       // client addresses that speak TLS
	ListenBoth   []string       // client addresses that speak it after a PROXY header
	Advertise    []string       // URLs by which clients reach this very node
	TLS          TLS            // of ListenTLS and ListenBoth
	ProxyTrusted []netip.Prefix // peers that may send a PROXY header
	CORSOrigins  []string       // origins whose pages may read answers; "*" = any
	Presence     []string       // patterns of groups whose members are told who comes and goes

	// SharePort lets other processes of the same user listen on the client
	// addresses, when they say so too. The kernel spreads the connections, so
	// each process holds users of its own.
	SharePort bool

	Private     string   // server API, health, /metrics, pprof; IP:PORT
	API         API      // for other machines
	Health      string   // health and /metrics, for all who reach it; IP:PORT, "" = none
	Hosts       []string // DNS names by which Private and Health may be asked
	AdminSocket string   // path of the unix socket
	ProbeSocket string   // path of the probe service
	StateDir    string
	NodeName    string

	Loops        int  // 0 = one per core
	UnshareFiles bool // each loop with a file table of its own

	Keeper Keeper
	Fleet  Fleet
	Events Events
	Apps   []string // NAME, or NAME=URL with a back end of its own

	PusherApps string // file with the applications' Pusher credentials; "" = none

	InboxNodes []string // the nodes to which --inbox applies; empty = all

	// Shadow makes the node take the clients of a tee only. It must not follow
	// the keepers of a fleet.
	Shadow bool
	// Drill keeps a node with a restored configuration from using the webhooks and public URLs of the original fleet.
	Drill bool

	Auth string // AuthNone, AuthJWT, AuthCert or AuthPusher
	JWT  JWT

	LogLevel  string // debug, info, warn, error
	LogFormat string // text, json

	Knobs map[string]string // start values of knobs by name

	MemoryLimit   int64 // bytes that the control group allows, 0 = no limit; measured, not a setting
	MachineMemory int64 // bytes, 0 = unknown; measured too

	FleetSettings FleetSettings

	assignments []settings.Assignment // for Explain

	settings.Sources // of the values, by key; knobs are keys of the form knobs.NAME

	UnknownVariables []string // have the program's prefix, but are not settings
	// MovedTo is the address that a gateway uses in place of the configured one, or "".
	MovedTo string
}

// The values of Config.Auth.
const (
	AuthNone   = "none" // clients name themselves; loopback only
	AuthJWT    = "jwt"
	AuthCert   = "cert"   // clients need a TLS certificate
	AuthPusher = "pusher" // no native client can log in
)

// JWT names the keys and the claims of tokens.
type JWT struct {
	Keys                 string // file or URL
	HS256SecretFile      string
	Ed25519PublicKeyFile string
	RS256PublicKeyFile   string
	Audiences, Claims    []string
	Audience             string
	Issuer               string
	Cookie               string // name; "" = none
	Leeway               time.Duration
}

// AddrPorts returns the addresses of a checked list.
func AddrPorts(list []string) []netip.AddrPort {
	out := make([]netip.AddrPort, 0, len(list))
	for _, s := range list {
		if a, err := settings.ParseAddr(s); err == nil {
			out = append(out, a)
		}
	}
	return out
}

// Default returns the configuration without file, environment and flags. The
// places come from systemd's RUNTIME_DIRECTORY and STATE_DIRECTORY, else from
// the user: root has /run and /var/lib, others the XDG directories.
func Default(getenv func(string) string) Config {
	return Config{
		Listen:       []string{"127.0.0.1:7400"},
		ListenProxy:  []string{},
		ListenTLS:    []string{},
		ListenBoth:   []string{},
		Advertise:    []string{},
		TLS:          TLS{Certs: []string{}, Keys: []string{}},
		ProxyTrusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")},
		CORSOrigins:  []string{},
		Presence:     []string{},
		Private:      "127.0.0.1:7401",
		AdminSocket:  filepath.Join(settings.RuntimeDir(getenv, os.Geteuid(), "pushd"), "admin.sock"),
		ProbeSocket:  "/run/pushctl-probe.sock",
		StateDir:     settings.StateDir(getenv, os.Geteuid(), "pushd"),
		Apps:         []string{},
		Hosts:        []string{},
		InboxNodes:   []string{},
		NodeName:     settings.HostName("pushd"),
		Keeper:       Keeper{Addresses: []string{}, Labels: []string{}, Require: []string{}, API: "127.0.0.1:7410", Raft: "127.0.0.1:7411"},
		Auth:         AuthNone,
		JWT:          JWT{Audiences: []string{}, Claims: []string{}, Leeway: 10 * time.Second},
		LogLevel:     "info",
		LogFormat:    "text",
		Knobs:        map[string]string{},
		Sources:      settings.Sources{},
	}
}

// Command does what the arguments (without the program's name) ask for, except
// serving: serve is true when the node should now be started with cfg,
// otherwise the process ends with exit. Start values of knobs are checked
// against the registry, which gets those of applications; nil = they are not.
func Command(args []string, w settings.World, knobs *knob.Registry) (cfg Config, serve bool, exit int) {
	p := program()
	p.Overlay, p.Trace = (*Config).readFleetSettings, (*Config).trace
	if knobs != nil {
		p.Also = func(c *Config) settings.Problems {
			if apps.Check(c.AppNames()) == nil {
				apps.New(knobs, c.AppNames())
			}
			return c.CheckKnobs(knobs)
		}
	}
	cfg, serve, exit = p.Command(args, w)
	cfg.applyInboxNodes()
	cfg.FleetSettings.Reload = reloader(args, w)
	return cfg, serve, exit
}

func program() *settings.Program[Config] {
	return &settings.Program[Config]{
		Name: "pushd", Typed: "pushfleetd", Usage: "pushfleetd [check-config|sample-config|version] [flags]", Head: helpHead, Tail: helpTail, File: FileDefault,
		Default: Default,
		Sources: func(c *Config) settings.Sources { return c.Sources },
		Unknown: func(c *Config) *[]string { return &c.UnknownVariables },
		Keys:    keys(),
		Pairs:   &settings.Pairs[Config]{Flag: "knob", Table: "knobs", Key: knob.UpgradeName, Map: func(c *Config) map[string]string { return c.Knobs }},
		Check:   (*Config).Check,
		// Upgrades and the builds that inject faults use these.
		OtherVariables: []string{"PUSHD_HANDOVER", "PUSHD_SUPERVISOR", "PUSHD_PLANT", "PUSHD_PLANT_DEATH"},
	}
}
