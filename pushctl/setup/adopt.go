package setup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// adoption is a node that was set up by hand, and becomes a host.
type adoption struct {
	values   configitem.Values // of pushd.toml
	stateDir string
	fleet    keeperapi.Peers // as the node last knew it
}

func (a *adoption) text(key string) string { return strings.Join(a.values.List(key), ",") }

var variable = regexp.MustCompile(`(?m)^\s*(PUSHD|KEEPER)_\w+=`)

// readAdoption sets h.adopted, unless the node runs or cannot be adopted.
func (h *host) readAdoption() error {
	values, err := h.readValues(pushd)
	if err != nil {
		return err
	}
	a := &adoption{values: values}
	a.stateDir = cmp.Or(a.text("state_dir"), h.stateDir(pushd))
	for _, key := range []string{"nats", "shadow", "api.tokens_file", "inbox_nodes"} {
		if a.text(key) != "" || values[key] == true {
			return fmt.Errorf("a node with the setting %s cannot be adopted: remove it from %s, or keep managing the node by hand", key, h.config(pushd))
		}
	}
	for _, program := range []string{pushd, keeper} {
		path := h.path("etc/default", program)
		text, _ := textfile.ReadRaw(path)
		if variable.Match(text) {
			return fmt.Errorf("the variables in %s would override the new configuration: move them into %s first", path, h.config(program))
		}
	}
	old, err := h.oldKeeperValues()
	if err != nil {
		return err
	}
	for _, socket := range append(old.List("socket"), a.text("admin_socket"), h.adminSocket(), h.keeperSocket()) {
		c, err := net.Dial("unix", socket)
		if err == nil {
			c.Close()
			return errors.New("this host's services are running, so nothing was changed: stop pushd and keeper on all hosts that are not adopted yet")
		}
	}
	if !exists(a.stateDir) {
		return fmt.Errorf("there is no node to adopt in %s: set state_dir in %s, or leave out --adopt", a.stateDir, h.config(pushd))
	}
	text, _ := textfile.ReadRaw(filepath.Join(a.stateDir, "fleet.json"))
	_ = json.Unmarshal(text, &a.fleet) // a node without keepers has none
	h.adopted = a
	return nil
}

func (a *adoption) hasStore() bool {
	return a.values["inbox"] != nil && fmt.Sprint(a.values["inbox"]) != "0"
}

// keepsAuth is false only for a node without authentication that is about to become public.
func (h *host) keepsAuth() bool {
	return h.adopted != nil && (h.domains == nil || cmp.Or(h.adopted.text("auth.mode"), "none") != "none")
}

// adoptFleet makes a new fleet continue the adopted node's, and adds the items that later hosts need.
func (h *host) adoptFleet(f *keeperapi.Founding, items map[string][]byte) error {
	a := h.adopted
	if a.text("shard") != "" || !a.hasStore() && a.text("keeper") != "" && a.text("keeper") != "off" {
		return errors.New("this node has no replica of the fleet's store: run pushctl init --adopt on a host that has one, or set inbox = 1 here if the fleet has no store")
	}
	f.Secret = cmp.Or(a.fleet.Secret, f.Secret)
	for _, source := range [][2]string{{"keys", configitem.TokenKeys}, {"ed25519_public_key_file", configitem.TokenKeys},
		{"rs256_public_key_file", configitem.TokenKeys}, {"hs256_secret_file", configitem.TokenSecret}} {
		path, item := a.text("auth.jwt."+source[0]), source[1]
		if strings.HasPrefix(path, "https://") {
			f.Settings.JWTKeys, f.Settings.JWTKeysURL = "", path
			continue
		}
		if path == "" || item == configitem.TokenKeys && f.Settings.JWTKeysURL != "" { // the item would replace the URL
			continue
		}
		content, err := textfile.ReadRaw(path)
		if err == nil {
			items[item], err = configitem.Check(item, append(items[item], content...))
		}
		if err != nil {
			return fmt.Errorf("cannot distribute auth.jwt.%s to the fleet: %w", source[0], err)
		}
	}
	return h.adoptKeeperState()
}

// adoptedConfig combines a new host's pushd.toml with the adopted one. The new file decides how the node reaches the
// fleet, and the old file decides the rest.
func (h *host) adoptedConfig(generated string) string {
	a := h.adopted
	values, _ := configitem.ParseValues([]byte(generated)) // nodeConfig writes valid TOML
	maps.DeleteFunc(values, func(key string, _ any) bool {
		return key == "listen" || h.keepsAuth() && (key == "require_config" || strings.HasPrefix(key, "auth.") || strings.HasPrefix(key, "knobs."))
	})
	for key, value := range a.values {
		replaced := strings.HasPrefix(key, "keeper") || strings.HasPrefix(key, "fleet") || key == "inbox" ||
			values[key] != nil && (strings.HasPrefix(key, "api.") || key == "auth.mode")
		if !replaced {
			values[key] = value
		}
	}
	if a.text("shard") != "" || a.hasStore() && values["inbox"] == nil {
		values["inbox"] = a.values["inbox"]
	} else if !a.hasStore() && slices.ContainsFunc(a.fleet.List, func(p keeperapi.Peer) bool { return p.Copies != "" }) {
		delete(values, "inbox") // three other hosts have the replicas
	}
	return configHead + settingsNote + string(values.TOML())
}
