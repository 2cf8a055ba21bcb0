// Package nodeconfig declares the start settings of a node. The flags, the variables, the keys of pushd.toml and of
// the fleet's file, the help and the JSON Schemas all come from these declarations.
package nodeconfig

import (
	"cmp"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

// Settings has a field for each of Keys.
type Settings struct {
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
}

// The values of Settings.Auth.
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

// URL returns Keys unless it names a file.
func (j *JWT) URL() string {
	if strings.Contains(j.Keys, "://") {
		return j.Keys
	}
	return ""
}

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

// KeeperOff as the only address means that no keeper is followed.
const KeeperOff = "off"

// Keeper says who changes the node's knobs while it runs.
type Keeper struct {
	Addresses   []string // of keepers' APIs; none = a member inside this process; KeeperOff alone = nobody
	TokenFile   string   // holds the bearer token; "" = none
	CA          string   // PEM file of roots for the keepers' certificates; "" = the system's
	Labels      []string // NAME=VALUE, by which knobs are set for groups of nodes
	Require     []string // items of configuration without which the node is not ready
	IdentityDir string   // from pushctl init or join; "" = none

	// Of the member inside.
	API    string // IP:PORT
	Raft   string // IP:PORT
	Socket string // path; "" = keeper.sock beside the admin socket
}

// Off tells whether no keeper is followed.
func (k *Keeper) Off() bool { return len(k.Addresses) == 1 && k.Addresses[0] == KeeperOff }

// Embedded tells whether the node has a member of its own.
func (k *Keeper) Embedded() bool { return len(k.Addresses) == 0 && k.IdentityDir == "" }

// LabelMap returns the labels of a checked configuration by name.
func (k *Keeper) LabelMap() map[string]string {
	m := make(map[string]string, len(k.Labels))
	for _, l := range k.Labels {
		name, value, _ := strings.Cut(l, "=")
		m[name] = value
	}
	return m
}

// FleetOff as the address means that the node has nothing to do with others.
const FleetOff = "off"

// Fleet is how nodes reach each other, and where messages of the class stored are
// kept.
type Fleet struct {
	Listen string        // IP:PORT for other nodes; "" = by the keepers; FleetOff = for nobody
	NATS   string        // URLs of a NATS that runs elsewhere, with commas; "" = one inside
	Name   string        // by which the fleet owns its streams on that NATS; may be empty
	Inbox  int           // how many nodes keep stored messages, with this one; 0 = it keeps none
	Shard  string        // that the node's replica belongs to; "" = the main shard
	Sync   time.Duration // how often those are forced to disk; 0 = each before it is acknowledged

	Advertise        string // HOST or HOST:PORT that other nodes dial; "" = Listen
	Replica          string // IP:PORT for the other replicas of the store; "" = port 7406 beside Listen
	ReplicaAdvertise string // HOST or HOST:PORT that they dial; "" = the host of Advertise

	// Files for the login at NATS.
	NATSCredentials, NATSCA, NATSCert, NATSKey string
}

// Events is the back end that is told what happens on the node, and gets what clients
// send.
type Events struct {
	URL         string // "" = none
	SecretFile  string // see events.ReadSecrets
	HeadersFile string // see webhook.ParseHeaders
	Fleet       bool   // also report who is online in the whole fleet
}
