// Package config is what does not change while a keeper runs: its name,
// addresses, places, keys and how it finds the others.
package config

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/keeper/store"
)

// FileDefault is read when --config is not given; it may be absent.
const FileDefault = "/etc/keeper/keeper.toml"

// Config is the static configuration of one keeper. Load fills and checks it;
// one made by hand should start from Default.
type Config struct {
	ID          string
	StateDir    string
	Socket      string // path of the unix socket; "" = none
	IdentityDir string // from pushctl init or join; "" = none

	API          []string // addresses of the API, IP:PORT
	APIAdvertise string   // HOST:PORT that nodes are told; "" = the first of API
	APITLS       APITLS

	Raft          string // for the other members, IP:PORT
	RaftAdvertise string // HOST:PORT that they dial; "" = Raft
	RaftTLS       store.TLSFiles
	Heartbeat     time.Duration // see store.Timing
	Election      time.Duration

	// BootstrapExpect members found a cluster, those of Join with this one; 0
	// asks those of Join to be let in, or founds alone when there are none.
	BootstrapExpect int
	Join            []string // HOST:PORT
	Elastic         bool     // an orchestrator adds and removes keepers

	LogLevel  string // debug, info, warn, error
	LogFormat string // text, json

	settings.Sources // of the values, by key

	UnknownVariables []string // have the program's prefix, but are not settings
}

// APITLS names the API's PEM files; both empty = plain, on loopback only.
type APITLS struct{ Cert, Key string }

// Default returns the configuration without file, environment and flags: a
// keeper that is alone on this machine.
func Default(getenv func(string) string) Config {
	c := settings.Defaults(keys(), getenv)
	c.Sources = settings.Sources{}
	return c
}

// Expect is how many members found the cluster: one when nobody was said
// anything of others. A member with state founds nothing.
func (c *Config) Expect() int {
	if c.BootstrapExpect == 0 && len(c.Join) == 0 {
		return 1
	}
	if c.Elastic && len(c.Join) == c.BootstrapExpect && !slices.Contains(c.Join, c.raftAddress()) {
		return 0
	}
	return c.BootstrapExpect
}

// raftAddress is the address at which the other keepers reach this keeper.
func (c *Config) raftAddress() string { return cmp.Or(c.RaftAdvertise, c.Raft) }

// Store returns the part of the configuration that is the replicated log's.
func (c *Config) Store() store.Config {
	return store.Config{
		ID: c.ID, Dir: c.StateDir, Listen: c.Raft, Advertise: c.RaftAdvertise, TLS: c.RaftTLS,
		Join: c.Join, Expect: c.Expect(), Rejoin: c.Elastic,
		// The lease is in the same proportion to the heartbeat as the default's.
		Timing: store.Timing{Heartbeat: c.Heartbeat, Election: c.Election, Lease: c.Heartbeat * 4 / 5},
	}
}

type key = settings.Key[Config]

func keys() []key {
	return slices.Concat(selfKeys(), apiKeys(), memberKeys(), clusterKeys(),
		settings.LogKeys(func(c *Config) *string { return &c.LogLevel }, func(c *Config) *string { return &c.LogFormat }))
}

func selfKeys() []key {
	return settings.Group("This keeper", []key{
		{Name: "id", Local: settings.NamedAfterHost("keeper"), Arg: "NAME", Help: "name of this member; stays the same when its address changes", Sample: "k1",
			Value: settings.Text(func(c *Config) *string { return &c.ID })},
		{Name: "state_dir", Local: settings.InStateDir("keeper"), Arg: "DIR", Help: "directory for the log and snapshots; one per keeper",
			Value: settings.Text(func(c *Config) *string { return &c.StateDir })},
		{Name: "socket", Local: settings.InRuntimeDir("keeper", "keeper.sock"), Arg: "PATH", Help: "unix socket for pushctl, protected by file permissions; an empty path disables the socket",
			Value: settings.Text(func(c *Config) *string { return &c.Socket })},
		{Name: "identity_dir", Arg: "DIR", Help: `directory created by "pushctl init" or "pushctl join". The keeper maintains its current certificate and CA file there`,
			Value: settings.Text(func(c *Config) *string { return &c.IdentityDir })},
	})
}

func apiKeys() []key {
	return settings.Group("For nodes and pushctl", []key{
		{Name: "api.listen", Default: "127.0.0.1:7410", Flag: "api", Arg: "IP:PORT", Help: `address on which to serve the API; repeatable. ":7410" listens on all interfaces, which requires TLS`,
			Value: settings.Addrs(func(c *Config) *[]string { return &c.API })},
		{Name: "api.advertise", Arg: "HOST:PORT", Help: "address that nodes use, if different from the first --api",
			Value: settings.Host(func(c *Config) *string { return &c.APIAdvertise })},
		{Name: "api.tls_cert", Arg: "FILE", Help: "PEM certificate of the API, reloaded when it changes",
			Value: settings.Text(func(c *Config) *string { return &c.APITLS.Cert })},
		{Name: "api.tls_key", Arg: "FILE", Help: "PEM private key of that certificate",
			Value: settings.Text(func(c *Config) *string { return &c.APITLS.Key })},
	})
}

func memberKeys() []key {
	return settings.Group("Between keepers", []key{
		{Name: "raft.listen", Default: "127.0.0.1:7411", Flag: "raft", Arg: "IP:PORT", Help: "address for the other keepers",
			Value: settings.Addr(func(c *Config) *string { return &c.Raft })},
		{Name: "raft.advertise", Arg: "HOST:PORT", Help: "address that other keepers use, if different from --raft",
			Value: settings.Host(func(c *Config) *string { return &c.RaftAdvertise })},
		{Name: "raft.tls_ca", Arg: "FILE", Help: "PEM CA certificates; every certificate that they sign is accepted as a keeper",
			Value: settings.Text(func(c *Config) *string { return &c.RaftTLS.CA })},
		{Name: "raft.tls_cert", Arg: "FILE", Help: "PEM certificate for server and client use, reloaded when it changes",
			Value: settings.Text(func(c *Config) *string { return &c.RaftTLS.Cert })},
		{Name: "raft.tls_key", Arg: "FILE", Help: "PEM private key of that certificate",
			Value: settings.Text(func(c *Config) *string { return &c.RaftTLS.Key })},
		{Name: "raft.tls_name", Arg: "NAME", Help: "DNS name that every keeper's certificate must contain",
			Value: settings.Text(func(c *Config) *string { return &c.RaftTLS.Name })},
		{Name: "raft.heartbeat", Default: store.DefaultTiming().Heartbeat.String(), Arg: "DURATION", Help: "how long a follower waits for the leader before it starts an election; use more than 10 times the round-trip time between keepers",
			Value: settings.Duration(func(c *Config) *time.Duration { return &c.Heartbeat })},
		{Name: "raft.election", Default: store.DefaultTiming().Election.String(), Arg: "DURATION", Help: "how long a candidate waits for votes; at least --raft-heartbeat",
			Value: settings.Duration(func(c *Config) *time.Duration { return &c.Election })},
	})
}

func clusterKeys() []key {
	return settings.Group("The cluster", []key{
		{Name: "bootstrap_expect", Arg: "N", Help: "number of keepers that form a new cluster. All of them must have the same --join list. This flag is used only on the first start",
			Value: settings.Int(func(c *Config) *int { return &c.BootstrapExpect })},
		{Name: "join", Arg: "HOST:PORT", Help: "the --raft address of a keeper to join; repeatable. This keeper keeps trying until it is admitted to the cluster",
			Value: settings.Hosts(func(c *Config) *[]string { return &c.Join })},
		{Name: "elastic", Help: "use this flag if an orchestrator gives all keepers the same flags. A keeper that is not listed in --join then joins the cluster of the listed keepers. A keeper that was removed but is still running asks to rejoin",
			Value: settings.Toggle(func(c *Config) *bool { return &c.Elastic })},
	})
}

// Command does what the arguments (without the program's name) ask for, except
// serving: serve is true when the keeper should now be started with cfg,
// otherwise the process ends with exit. Recover reads its arguments by
// RecoverCommand.
func Command(args []string, w settings.World) (cfg Config, serve bool, exit int) {
	return program().Command(args, w)
}

func program() *settings.Program[Config] {
	return &settings.Program[Config]{
		Name: "keeper", Usage: "keeper [check-config|sample-config|version|recover] [flags]", Head: helpHead, Tail: helpTail, File: FileDefault,
		Default: Default,
		Sources: func(c *Config) settings.Sources { return c.Sources },
		Unknown: func(c *Config) *[]string { return &c.UnknownVariables },
		Keys:    keys(),
		Ignored: ignoredKeys(),
		Check:   (*Config).Check,
	}
}

// ignoredKeys lists the keys that only the files of release 0.1.0 needed.
func ignoredKeys() []string { return []string{"raft.log"} }

// Recovery is what keeper recover is told.
type Recovery struct {
	Config
	Peers  []string // ID=HOST:PORT
	DryRun bool
	Output string // table or json
}

// RecoverCommand reads the arguments after "recover"; ok is false when the
// process should end with exit.
func RecoverCommand(args []string, w settings.World) (r Recovery, ok bool, exit int) {
	return recoverProgram().Understand(args, w)
}

// recoverProgram knows the keys of a keeper too, so that it finds the state
// where the keeper does; it shows those that matter.
func recoverProgram() *settings.Program[Recovery] {
	own := settings.Group("Recovery", []settings.Key[Recovery]{
		{Name: "peer", Arg: "ID=HOST:PORT", FlagOnly: true, Help: "a surviving keeper, including this keeper; repeatable",
			Value: settings.List(func(r *Recovery) *[]string { return &r.Peers })},
		{Name: "dry_run", FlagOnly: true, Help: "show what would be done, and change nothing",
			Value: settings.Toggle(func(r *Recovery) *bool { return &r.DryRun })},
		{Name: "output", Flag: "o", Arg: "table|json", FlagOnly: true, Help: "output format",
			Value: settings.Choice(func(r *Recovery) *string { return &r.Output }, "table", "json")},
	})
	return &settings.Program[Recovery]{
		Name: "keeper", Verb: "recover", Usage: "keeper recover --peer ID=HOST:PORT [--dry-run]", Head: recoverHead, Tail: recoverTail, File: FileDefault,
		Default: func(getenv func(string) string) Recovery { return Recovery{Config: Default(getenv), Output: "table"} },
		Sources: func(r *Recovery) settings.Sources { return r.Sources },
		Keys:    append(own, settings.Within(keys(), func(r *Recovery) *Config { return &r.Config })...),
		Ignored: ignoredKeys(),
		Check: func(r *Recovery, _ func(string) ([]byte, error)) settings.Problems {
			return r.Collect(r.check)
		},
		Shown: func(k *settings.Key[Recovery]) bool {
			return k.FlagOnly || slices.Contains([]string{"id", "state_dir"}, k.Name)
		},
	}
}

func (r *Recovery) check(add settings.Adder) {
	r.checkSelf(add)
	if len(r.Peers) == 0 {
		add("peer", "no surviving keepers were specified: set --peer ID=HOST:PORT for each survivor, with its --raft address")
	}
	for _, text := range r.Peers {
		if _, err := peer(text); err != nil {
			add("peer", "%s", err)
		}
	}
}

// Members returns the peers, which have been checked.
func (r *Recovery) Members() (out []store.Member) {
	for _, text := range r.Peers {
		if m, err := peer(text); err == nil {
			out = append(out, m)
		}
	}
	return out
}

func peer(text string) (store.Member, error) {
	id, address, ok := strings.Cut(text, "=")
	var problems settings.Problems
	if ok {
		problems = settings.Sources{}.Collect(func(add settings.Adder) {
			settings.CheckName(add, "", id)
			settings.CheckHostPort(add, "", address)
		})
	}
	if !ok || address == "" || len(problems) > 0 {
		return store.Member{}, errors.New("\"" + text + "\" is not a valid peer: write ID=HOST:PORT, such as k1=10.0.0.1:7411")
	}
	return store.Member{ID: id, Address: address, Voter: true}, nil
}

const helpHead = `keeper: the control plane of a pushd fleet; run one, three or five keepers

usage: keeper [flags]               serve until SIGTERM or ctrl-C
       keeper check-config [flags]  validate and print the configuration
       keeper recover [flags]       recover after losing most keepers
       keeper sample-config [env]   print a sample file or environment
       keeper sample-config schema  print the file's JSON Schema
       keeper version
`

const helpTail = `
Configuration file
  --config FILE         default /etc/keeper/keeper.toml, which may be absent

Each flag can also be set in the configuration file. For example, --state-dir
is the key "state_dir", --api is "listen" in the section [api], and
--raft-tls-ca is "tls_ca" in the section [raft].

Each flag also has an environment variable, such as KEEPER_STATE_DIR. Separate
list items with commas. Flags override the environment, and the environment
overrides the file.

Without --join or --bootstrap-expect, a keeper creates its own cluster on its
first start. A single machine needs no separate keeper: pushd embeds one.

example: three keepers, the same command on each with its own name and address
  keeper --id k1 --raft 10.0.0.1:7411 --bootstrap-expect 3 \
         --join 10.0.0.1:7411,10.0.0.2:7411,10.0.0.3:7411 \
         --raft-tls-ca ca.pem --raft-tls-cert k1.pem --raft-tls-key k1.key \
         --api 10.0.0.1:7410 --api-tls-cert k1.pem --api-tls-key k1.key
`

const recoverHead = `keeper recover: rebuild the cluster after most keepers are permanently lost

usage: keeper recover --peer ID=HOST:PORT [--peer …] --dry-run
       keeper recover --peer ID=HOST:PORT [--peer …]

If most keepers can be restarted, do that instead, because it loses no data.
Otherwise, stop the surviving keepers and run --dry-run on each to see which has
the newest data. Then run the same command on each survivor before you start it.
The removed keepers cannot rejoin with their old state.
`

const recoverTail = `
The keeper's name and state directory come from its configuration file and
environment (keeper --help). The keeper must be stopped.
`
