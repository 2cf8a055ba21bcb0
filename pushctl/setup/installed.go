package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/text/tomltext"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// installation is the part of pushd.toml that identifies a host of a fleet. That file is written after all
// others, so a host that has it only needs its programs started.
type installation struct {
	Name     string   `toml:"node_name"`
	Identity string   `toml:"identity_dir"`
	Socket   string   `toml:"admin_socket"`
	State    string   `toml:"state_dir"`
	Shard    string   `toml:"shard"`
	Labels   []string `toml:"labels"`
	Shadow   bool     `toml:"shadow"`
	API      struct {
		Advertise string `toml:"advertise"`
	} `toml:"api"`
}

// readInstallation sets h.installed, the name and the address, if init or join has set this host up.
func (h *host) readInstallation() error {
	text, err := textfile.Read(h.config(pushd))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var found installation
	if err == nil {
		_, err = tomltext.Decode(text, &found)
	}
	if err != nil {
		return fmt.Errorf("cannot read %s: %w; correct the file", h.config(pushd), err)
	}
	h.emptied = found.Identity != "" && !exists(string(h.identity(pushd))) && !exists(found.Identity)
	if found.Identity != "" && !h.emptied {
		h.installed = &found
		h.Name = found.Name
		h.Address, _, _ = net.SplitHostPort(found.API.Advertise)
	}
	return nil
}

// checkSame refuses flags that contradict the installation.
func (h *host) checkSame(c *cli.Context) error {
	if c.IsSet("name") && c.String("name") != h.Name {
		return fmt.Errorf("this host is already set up as %s, and cannot be renamed: leave out --name", h.Name)
	}
	if c.IsSet("address") && app.CanonicalHost(c.String("address")) != app.CanonicalHost(h.Address) {
		return fmt.Errorf("this host is already set up with the address %s: leave out --address, or run pushctl readdress", h.Address)
	}
	shard := cmp.Or(h.installed.Shard, keeperapi.MainShard)
	if c.IsSet("shard") && c.String("shard") != shard {
		return fmt.Errorf("this host is already set up for the shard %s: leave out --shard, or remove the host and join it again", shard)
	}
	if c.IsSet("region") && !slices.Contains(h.installed.Labels, regionLabel+h.region) {
		return fmt.Errorf("this host is already set up without the region %s: leave out --region, or change labels in %s", h.region, h.config(pushd))
	}
	return nil
}

// enrollment rebuilds the arguments of start from the host's files.
func (h *host) enrollment() (e *keeperapi.Enrolled, programs []string, err error) {
	state, err := h.identity(pushd).State()
	if err != nil {
		return nil, nil, err
	}
	roots, err := os.ReadFile(h.identity(pushd).Path(identity.CAFile))
	if err != nil {
		return nil, nil, err
	}
	name, _ := os.ReadFile(h.identity(pushd).Path(fleetNameFile)) // missing on a host of release 0.3.0
	e = &keeperapi.Enrolled{Node: keeperapi.Bundle{Keepers: state.Keepers, Roots: string(roots)}, Shadow: h.installed.Shadow}
	e.Settings.Name = string(name)
	if exists(h.identity(keeper).Path(identity.CertFile)) {
		programs = append(programs, keeper)
	}
	if programs != nil && h.hasKeeper() {
		e.Keeper = &e.Node
	}
	return e, append(programs, pushd), nil
}

// resume starts the programs of a host that is set up, unless they run, and waits until they work.
func (h *host) resume(ctx context.Context, o *app.Options) (*hostResult, error) {
	e, programs, err := h.enrollment()
	if err != nil {
		return nil, err
	}
	return h.start(ctx, o, e, programs)
}

func (h *host) joinedWith(t joinToken) bool {
	return h.journal.Attempt == keeperapi.HashToken(t.secret)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
