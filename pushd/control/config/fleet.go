package config

import (
	"bytes"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

const syncMax = 2 * time.Minute

// StandsAlone tells whether the node has nothing to do with others. One without keepers knows of no other, and
// a shadow is to let nothing out.
func (c *Config) StandsAlone() bool {
	return c.Fleet.Listen == nodeconfig.FleetOff || c.Keeper.Off() || c.Shadow
}

// JoinedGateway reports whether the node has the settings that pushctl join writes for a gateway.
func (c *Config) JoinedGateway() bool {
	host := identity.Dir(c.Keeper.IdentityDir)
	return host != "" && !c.StandsAlone() && c.Fleet.Inbox == 0 && c.Fleet.Replica == "" && !host.HasKeeper()
}

func (c *Config) checkFleet(add settings.Adder, ports *settings.Ports, readFile func(string) ([]byte, error)) {
	f := &c.Fleet
	if f.Replica != "" {
		ports.Take("fleet_replica", f.Replica)
	}
	checkAdvertised(add, "fleet_advertise", f.Advertise)
	checkAdvertised(add, "fleet_replica_advertise", f.ReplicaAdvertise)
	checkNATSLogin(f, add, readFile)
	c.checkShard(add)
	if f.Listen != "" && f.Listen != nodeconfig.FleetOff {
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

func checkNATSLogin(f *nodeconfig.Fleet, add settings.Adder, readFile func(string) ([]byte, error)) {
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

// applyInboxNodes takes the replica from a node that --inbox-nodes does not name.
func (c *Config) applyInboxNodes() {
	if len(c.InboxNodes) > 0 && !slices.Contains(c.InboxNodes, c.NodeName) {
		c.Fleet.Inbox = 0
	}
}
