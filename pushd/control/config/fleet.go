package config

import (
	"net/url"
	"strings"
	"time"
	"unicode"

	"github.com/pushfleet/pushfleet/internal/redact"
	"github.com/pushfleet/pushfleet/internal/settings"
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
	Sync   time.Duration // how often those are forced to disk; 0 = each before it is acknowledged
}

// InboxSync is Fleet.Sync, or 0 for three unless it is given: copies that lose different ends
// with their power may never agree again.
func (c *Config) InboxSync() time.Duration {
	if _, given := c.Sources["inbox_sync"]; !given && c.Fleet.Inbox > 1 {
		return 0
	}
	return c.Fleet.Sync
}

// StandsAlone tells whether the node has nothing to do with others. One without keepers knows of no other, and
// a shadow is to let nothing out.
func (c *Config) StandsAlone() bool {
	return c.Fleet.Listen == FleetOff || c.Keeper.Off() || c.Shadow
}

func fleetKeys() []key {
	return []key{
		{Name: "fleet", Flag: "fleet", Group: groupFleet, Arg: "IP:PORT", Help: "address for other nodes; defaults to port 7405, or a free port, on the address that routes to the keepers; off: do not join a fleet",
			Value: settings.Text(func(c *Config) *string { return &c.Fleet.Listen })},
		{Name: "nats", Flag: "nats", Group: groupFleet, Arg: "URL", Help: "external NATS for traffic between nodes and for stored messages, as nats://USER:PASSWORD@HOST:4222, comma-separated; by default pushd embeds one",
			Value: settings.Text(func(c *Config) *string { return &c.Fleet.NATS })},
		{Name: "fleet_name", Flag: "fleet-name", Group: groupFleet, Arg: "NAME", Help: "name by which this fleet owns its stored messages on an external NATS; needed if the state of all keepers and nodes can be lost at once",
			Value: settings.Text(func(c *Config) *string { return &c.Fleet.Name })},
		{Name: "inbox", Flag: "inbox", Group: groupFleet, Arg: "N", Help: "store messages of the class stored on this node: 1 as the only replica, 3 as one of three replicas; 0: no replica here",
			Value: settings.Int(func(c *Config) *int { return &c.Fleet.Inbox })},
		{Name: "inbox_sync", Flag: "inbox-sync", Group: groupFleet, Arg: "DURATION", Help: "how often stored messages are synced to disk, which is the most that a power failure loses; 0s syncs before each response, and is the default with --inbox 3",
			Value: settings.Duration(func(c *Config) *time.Duration { return &c.Fleet.Sync }).Shown(func(c *Config) string { return c.InboxSync().String() })},
	}
}

func (c *Config) checkFleet(add settings.Adder, ports *settings.Ports) {
	f := &c.Fleet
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
		add("inbox_sync", "%s is outside 0s to %s", f.Sync, syncMax)
	}
	switch {
	case f.Inbox != 0 && f.Inbox != 1 && f.Inbox != 3:
		add("inbox", "%d nodes: stored messages are kept by 1 node or by 3", f.Inbox)
	case f.Inbox == 3 && c.StandsAlone() && f.NATS == "":
		add("inbox", "a store with three replicas needs a fleet, but this node runs alone: add --keeper, or use --inbox 1")
	}
}
