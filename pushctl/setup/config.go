package setup

import (
	"cmp"
	"fmt"
	"net"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

const configHead = "# Written by pushctl init or pushctl join. You can edit this file.\n"

const settingsNote = "# The values in \"pushctl config get settings\" override this file on all hosts.\n"

const regionLabel = "region="

// regionIn returns the region in a node's labels, or "".
func regionIn(labels []string) string {
	for _, label := range labels {
		if region, ok := strings.CutPrefix(label, regionLabel); ok {
			return region
		}
	}
	return ""
}

// regionFlag returns the end of a command that joins a host in a region, which may be "".
func regionFlag(region string) string {
	if region == "" {
		return ""
	}
	return " --region " + table.Safe(pushdapi.Quote(region))
}

// toml builds a configuration file.
type toml struct{ strings.Builder }

// set writes pairs of keys and values, and leaves out empty values.
func (t *toml) set(pairs ...string) {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			fmt.Fprintf(t, "%s = %q\n", pairs[i], pairs[i+1])
		}
	}
}

func (t *toml) table(name string) { fmt.Fprintf(t, "\n[%s]\n", name) }

func (h *host) at(port string) string { return net.JoinHostPort(h.Address, port) }

func (h *host) jwtKeysFile() string { return h.path("etc/pushd/client-token-keys") }

func (h *host) keeperConfig() string {
	id, t := h.identity(keeper), &toml{}
	t.WriteString(configHead)
	t.set("id", h.Name, "identity_dir", string(id), "state_dir", h.stateDir(keeper), "socket", h.keeperSocket())
	t.table("api")
	fmt.Fprintf(t, "listen = [\":%s\"]\n", keeperapi.Port)
	t.set("advertise", h.at(keeperapi.Port), "tls_cert", id.Path(identity.CertFile), "tls_key", id.Path(identity.KeyFile))
	t.table("raft")
	t.set("listen", ":"+keeperapi.RaftPort, "advertise", h.at(keeperapi.RaftPort), "tls_name", pki.KeeperName,
		"tls_ca", id.Path(identity.CAFile), "tls_cert", id.Path(identity.CertFile), "tls_key", id.Path(identity.KeyFile))
	return t.String()
}

// fleetSettings returns the values that override a new host's pushd.toml.
func fleetSettings(e *keeperapi.Enrolled) configitem.Values {
	values, _ := configitem.ParseValues([]byte(e.NodeSettings)) // the keepers have checked the item
	return values
}

// nodeConfig leaves out the keys that the fleet's settings override, and the keepers, which the identity lists.
func (h *host) nodeConfig(e *keeperapi.Enrolled) string {
	id, t, fleet := h.identity(pushd), &toml{}, fleetSettings(e)
	t.WriteString(configHead + settingsNote)
	t.set("node_name", h.Name, "identity_dir", string(id))
	if h.root != "" {
		t.set("state_dir", h.stateDir(pushd), "admin_socket", h.adminSocket())
	}
	if e.Settings.Drill {
		t.WriteString("drill = true\n")
	}
	if e.Shadow {
		t.WriteString("shadow = true\nlisten = [\":7400\"]\nlisten_tls = [\":7443\"]\nhealth = \":7404\"\nkeeper = [\"off\"]\ninbox = 1\n")
		t.table("tls") // mirrored clients accept any certificate
		fmt.Fprintf(t, "cert = [%q]\nkey = [%q]\n", id.Path(identity.CertFile), id.Path(identity.KeyFile))
		h.accessTables(t)
		t.set("hs256_secret_file", id.Path(identity.TeeSecretFile))
		return t.String()
	}
	if fleet["listen"] == nil {
		t.WriteString("listen = [\":7400\"]\n")
	}
	t.set("health", ":7404")
	t.set("keeper_ca", id.Path(identity.CAFile), "keeper_token_file", id.Path(identity.TokenFile), "fleet", ":"+linkPort, "fleet_advertise", h.Address)
	if !e.Gateway {
		fmt.Fprintf(t, "fleet_replica = \":%s\"\ninbox = %d\n", replicaPort, keeperapi.FleetKeepers)
	}
	t.set("shard", h.shard)
	if h.region != "" {
		fmt.Fprintf(t, "labels = [%q]\n", regionLabel+h.region)
	}
	keys := cmp.Or(e.Settings.JWTKeysURL, h.jwtKeysFile())
	if e.KeysReplaced {
		keys = ""
		fmt.Fprintf(t, "require_config = [%q]\n", configitem.TokenKeys)
	}
	h.accessTables(t)
	t.set("keys", keys)
	if fleet["auth.jwt.audience"] == nil {
		t.set("audience", e.Settings.JWTAudience)
	}
	if fleet["auth.jwt.issuer"] == nil {
		t.set("issuer", e.Settings.JWTIssuer)
	}
	return t.String()
}

// accessTables writes the tables api and auth, and opens the table auth.jwt.
func (h *host) accessTables(t *toml) {
	id := h.identity(pushd)
	t.table("api")
	t.set("listen", ":"+keeperapi.NodeAPIPort, "advertise", h.at(keeperapi.NodeAPIPort), "tls_cert", id.Path(identity.CertFile), "tls_key", id.Path(identity.KeyFile))
	t.table("auth")
	t.set("mode", "jwt")
	t.table("auth.jwt")
}
