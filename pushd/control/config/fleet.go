package config

import (
	"bytes"
	"net"
	"net/url"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// FleetOff as the address means that the node has nothing to do with others.
const FleetOff = "off"

const syncMax = 2 * time.Minute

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

// StandsAlone tells whether the node has nothing to do with others. One without keepers knows of no other, and
// a shadow is to let nothing out.
func (c *Config) StandsAlone() bool {
	return c.Fleet.Listen == FleetOff || c.Keeper.Off() || c.Shadow
}

// JoinedGateway reports whether the node has the settings that pushctl join writes for a gateway.
func (c *Config) JoinedGateway() bool {
	host := identity.Dir(c.Keeper.IdentityDir)
	return host != "" && !c.StandsAlone() && c.Fleet.Inbox == 0 && c.Fleet.Replica == "" && !host.HasKeeper()
}

func fleetKeys() []key {
	return []key{
		{Name: "fleet", Flag: "fleet", Group: groupFleet, Arg: "IP:PORT", Help: `address on which to listen for other nodes. The default is port 7405 on the local address that is used to reach the keepers. If that port is in use, the node logs a warning and picks a port from 7500 upwards. With "off", the node does not join a fleet`,
			Value: settings.Text(func(c *Config) *string { return &c.Fleet.Listen })},
		{Name: "fleet_advertise", Flag: "fleet-advertise", Group: groupFleet, Arg: "HOST[:PORT]", Help: "address that other nodes use, if different from --fleet, for example behind NAT. If you set this flag without --fleet, the node listens on all interfaces",
			Value: settings.Host(func(c *Config) *string { return &c.Fleet.Advertise })},
		{Name: "fleet_replica", Flag: "fleet-replica", Group: groupFleet, Arg: "IP:PORT", Help: "address for the other replicas of the store; defaults to port 7406 on the IP address of --fleet",
			Value: settings.Text(func(c *Config) *string { return &c.Fleet.Replica })},
		{Name: "fleet_replica_advertise", Flag: "fleet-replica-advertise", Group: groupFleet, Arg: "HOST[:PORT]", Help: "address that the other replicas use; defaults to the host of --fleet-advertise",
			Value: settings.Host(func(c *Config) *string { return &c.Fleet.ReplicaAdvertise })},
		{Name: "nats", Flag: "nats", Group: groupFleet, Arg: "URL", Help: "external NATS servers for traffic between nodes and for stored messages. Give a comma-separated list of URLs such as nats://USER:PASSWORD@HOST:4222. By default, pushd runs an embedded NATS server",
			Value: settings.Host(func(c *Config) *string { return &c.Fleet.NATS })},
		{Name: "nats_creds", Flag: "nats-creds", Group: groupFleet, Arg: "FILE", Help: "credentials file (JWT and seed) for the external NATS, read for each connection",
			Value: settings.Text(func(c *Config) *string { return &c.Fleet.NATSCredentials })},
		{Name: "nats_tls_ca", Flag: "nats-tls-ca", Group: groupFleet, Arg: "FILE", Help: "PEM CA certificates of the external NATS; defaults to the system's CA certificates",
			Value: settings.Text(func(c *Config) *string { return &c.Fleet.NATSCA })},
		{Name: "nats_tls_cert", Flag: "nats-tls-cert", Group: groupFleet, Arg: "FILE", Help: "PEM client certificate for the external NATS, read for each connection",
			Value: settings.Text(func(c *Config) *string { return &c.Fleet.NATSCert })},
		{Name: "nats_tls_key", Flag: "nats-tls-key", Group: groupFleet, Arg: "FILE", Help: "PEM private key of that certificate",
			Value: settings.Text(func(c *Config) *string { return &c.Fleet.NATSKey })},
		{Name: "fleet_name", Flag: "fleet-name", Group: groupFleet, Arg: "NAME", Help: "name that identifies this fleet's stored messages on an external NATS; needed if all keepers and nodes can lose their state at the same time",
			Value: settings.Text(func(c *Config) *string { return &c.Fleet.Name })},
		{Name: "inbox", Flag: "inbox", Group: groupFleet, Arg: "N", Help: "keep a replica of the offline message store on this node: 1 for the only replica, 3 for one of three replicas, 0 for no replica",
			Value: settings.Int(func(c *Config) *int { return &c.Fleet.Inbox })},
		{Name: "shard", Flag: "shard", Group: groupFleet, Arg: "NAME", Help: `shard of the message store that this node's replica belongs to (see "pushctl shards add"). Requires --inbox; defaults to the main shard`,
			Value: settings.Text(func(c *Config) *string { return &c.Fleet.Shard })},
		{Name: "inbox_sync", Flag: "inbox-sync", Group: groupFleet, Arg: "DURATION", Help: `how often stored messages are synced to disk. With 0s, each message is synced before it is confirmed, and concurrent messages share a sync. With a longer time, a power failure can destroy the confirmed messages of that time`,
			Value: settings.Duration(func(c *Config) *time.Duration { return &c.Fleet.Sync })},
	}
}

func (c *Config) checkFleet(add settings.Adder, ports *settings.Ports, readFile func(string) ([]byte, error)) {
	f := &c.Fleet
	if f.Replica != "" {
		ports.Take("fleet_replica", f.Replica)
	}
	checkAdvertised(add, "fleet_advertise", f.Advertise)
	checkAdvertised(add, "fleet_replica_advertise", f.ReplicaAdvertise)
	f.checkNATSLogin(add, readFile)
	c.checkShard(add)
	if f.Listen != "" && f.Listen != FleetOff {
		ports.Take("fleet", f.Listen)
		if c.Keeper.Off() {
			add("fleet", "a node needs keepers to discover other nodes: add --keeper, or remove --fleet")
		}
	}
	for text := range strings.SplitSeq(f.NATS, ",") {
		if u, err := url.Parse(strings.TrimSpace(text)); f.NATS != "" && (err != nil || u.Host == "" || u.Scheme != "nats" && u.Scheme != "tls") {
			add("nats", "%q is not a NATS address: write nats://HOST:4222 or tls://HOST:4222", redact.URL(f.NATS))
			break
		}
	}
	if strings.ContainsFunc(f.Name, unicode.IsSpace) || len(f.Name) > 64 {
		add("fleet_name", "%q is not a valid name: use at most 64 bytes without spaces", f.Name)
	}
	if f.Sync < 0 || f.Sync > syncMax {
		add("inbox_sync", "%s is outside the range 0s to %s", f.Sync, syncMax)
	}
	switch {
	case f.Inbox != 0 && f.Inbox != 1 && f.Inbox != 3:
		add("inbox", "%d is not a valid number of replicas: use 1 or 3", f.Inbox)
	case f.Inbox == 3 && c.StandsAlone() && f.NATS == "":
		add("inbox", "a store with three replicas needs a fleet, but this node runs alone: add --keeper, or use --inbox 1")
	}
}

func (c *Config) checkShard(add settings.Adder) {
	switch f := &c.Fleet; {
	case f.Shard == "":
	case keeperapi.CheckShardName(f.Shard) != nil:
		add("shard", "%s", keeperapi.CheckShardName(f.Shard))
	case f.Inbox == 0:
		add("shard", "a node with --shard must hold a replica: add --inbox 3 or --inbox 1")
	case f.NATS != "":
		add("shard", "a fleet on an external NATS can have only one shard: remove --shard")
	case c.StandsAlone():
		add("shard", "a shard needs a fleet, but this node runs alone: add --keeper")
	}
}

var dnsName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,252}$`)

func checkAdvertised(add settings.Adder, key, text string) {
	host := text
	if h, _, err := net.SplitHostPort(text); err == nil {
		host = h
		settings.CheckHostPort(add, key, text)
	}
	if ip := net.ParseIP(host); host != "" && (ip.IsUnspecified() || ip == nil && !dnsName.MatchString(host)) {
		add(key, "other nodes cannot connect to %q: write HOST or HOST:PORT, such as gw-1.example:7405", text)
	}
}

func (f *Fleet) checkNATSLogin(add settings.Adder, readFile func(string) ([]byte, error)) {
	if f.NATS == "" && f.NATSCredentials+f.NATSCA+f.NATSCert+f.NATSKey != "" {
		add("nats", "the credentials and certificates for NATS apply only to an external NATS: add --nats URL")
	}
	if f.NATSCredentials != "" {
		if text, err := textfile.ReadWith(readFile, f.NATSCredentials); err != nil {
			add("nats_creds", "%s", err)
		} else if !bytes.Contains(text, []byte("NATS USER JWT")) || !bytes.Contains(text, []byte("USER NKEY SEED")) {
			add("nats_creds", "%s does not contain a user's JWT and seed: provide the file that nsc generate creds writes", f.NATSCredentials)
		}
	}
	if f.NATSCA != "" {
		text, err := readFile(f.NATSCA)
		if err == nil {
			_, err = tlsfile.Roots(f.NATSCA, text)
		}
		if err != nil {
			add("nats_tls_ca", "%s", err)
		}
	}
	if f.NATSCert != "" || f.NATSKey != "" {
		settings.CheckPair(add, "nats_tls_cert", f.NATSCert, f.NATSKey, readFile)
	}
}
