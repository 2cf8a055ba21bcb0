package app

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/text/tomltext"
)

var errLeft = errors.New("this host was removed from its fleet, or replaced, or is a copy of another host: to add it again, run pushctl invite in the fleet and pushctl join TOKEN here")

// hostAccess returns the keepers of the host below root, and credentials with which the host may read its fleet. It
// fails unless pushctl init or join has set the host up, and this user can read the node's state.
func hostAccess(root string) (keepers, error) {
	var node struct {
		Identity identity.Dir `toml:"identity_dir"`
		State    string       `toml:"state_dir"`
	}
	file := filepath.Join(root, "etc/pushd/pushd.toml")
	text, err := textfile.Read(file)
	if err == nil {
		_, err = tomltext.Decode(text, &node)
	}
	if err != nil {
		return keepers{}, err
	}
	if node.Identity == "" {
		return keepers{}, fmt.Errorf("%s is not from pushctl init or pushctl join", file)
	}
	if _, err := os.Stat(node.Identity.Path(identity.ReplacedFile)); err == nil {
		return keepers{}, errLeft
	}
	state, err := node.Identity.State()
	if err != nil {
		return keepers{}, err
	}
	var peers keeperapi.Peers
	text, err = os.ReadFile(filepath.Join(cmp.Or(node.State, filepath.Join(root, "var/lib/pushd")), "fleet.json"))
	if err == nil {
		err = json.Unmarshal(text, &peers)
	}
	if err != nil {
		return keepers{}, fmt.Errorf("the node has not saved the fleet's secret yet: %w", err)
	}
	return keepers{addrs: state.Keepers, ca: node.Identity.Path(identity.CAFile), token: keeperapi.HostsToken(peers.Secret)}, nil
}

// isSocketOfSpare reports whether an address is the keeper's socket on a spare host, where nothing listens.
func isSocketOfSpare(addr string) bool {
	root, found := strings.CutSuffix(addr, "run/keeper/keeper.sock")
	return found && identity.Dir(root+"var/lib/keeper/identity").OnStandby()
}

// isSocketOfGateway reports whether an address is the keeper's socket on a host that has joined a fleet without a keeper.
func isSocketOfGateway(addr string) bool {
	root, found := strings.CutSuffix(addr, "run/keeper/keeper.sock")
	_, nodeErr := os.Stat(root + "var/lib/pushd/identity")
	_, keeperErr := os.Stat(root + "var/lib/keeper/identity")
	return found && nodeErr == nil && errors.Is(keeperErr, fs.ErrNotExist)
}
