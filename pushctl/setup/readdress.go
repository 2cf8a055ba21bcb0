package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// Readdress changes the address of this host.
func Readdress(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "readdress", Category: "fleet", Usage: "change the address at which the fleet reaches this host",
		UsageText: "pushctl readdress HOST [--force] [--root DIR]",
		Description: `Run this command on a host that has a new IP address or DNS name. It updates the host's configuration and your contexts, and restarts the host's services, which then get certificates for the new address. The host keeps its name and its data. Move one host at a time.

  pushctl readdress 10.0.0.51`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "force", Usage: "accept a name that this host cannot resolve, or an IP address that it lacks, as behind NAT"},
			&cli.StringFlag{Name: "root", Usage: "change the files under `DIR`, and print the start commands instead of using systemd"}},
		Action: e.Here(1, 1, readdress),
	}
}

func readdress(o *app.Options, c *cli.Context) error {
	address := app.CanonicalHost(c.Args().First())
	if err := pki.CheckAddress(address); err != nil {
		return app.Misuse(err)
	}
	h, err := openHost(c)
	switch {
	case err != nil:
		return err
	case h.installed == nil:
		return errors.New("this host was not set up with pushctl init or pushctl join: change its addresses and certificates by hand")
	case h.installed.Shadow:
		return errors.New("a shadow cannot change its address: remove it, and invite a new shadow")
	}
	e, programs, err := h.enrollment()
	if err != nil {
		return err
	}
	old, api := h.at(keeperapi.Port), net.JoinHostPort(address, keeperapi.Port)
	if slices.Contains(e.Node.Keepers, api) && !h.identity(pushd).Covers(address) && api != old {
		return fmt.Errorf("another host of the fleet has the address %s: choose another address, or move or remove that host first", address)
	}
	if !c.Bool("force") {
		if err := checkOwnAddress(c.Context, address); err != nil {
			return err
		}
		if h.runsElsewhere(c.Context) {
			return fmt.Errorf("another machine runs at %s with this host's keys, so nothing was changed: if this disk is a copy, add the machine as a new host with pushctl join on a clean disk; if NAT forwards that address to this host, add --force", h.Address)
		}
	}
	if err := o.MoveKeeper(old, api); err != nil {
		return err
	}
	for _, program := range programs { // pushd.toml comes last, because a repetition reads the old address from it
		if err := h.replaceAddress(program, address); err != nil {
			return err
		}
	}
	if e.Keeper != nil && api != old {
		fmt.Fprintln(o.Err, "warning: join tokens that name no other keeper stop working; if you use gateways, check that pushctl invite list still shows theirs")
	}
	h.Address, h.moving = address, true
	if err := h.restart(c.Context, o, programs); err != nil {
		return err
	}
	r, err := h.start(c.Context, o, e, programs)
	if err != nil {
		return err
	}
	return o.Print(app.One(r, r.lines))
}

// runsElsewhere reports whether a program with this host's keys responds at the recorded address, on another machine.
func (h *host) runsElsewhere(ctx context.Context) bool {
	addresses, _ := net.DefaultResolver.LookupHost(ctx, h.Address) // a name that is gone leads to no machine
	for _, address := range addresses {
		if checkOwnAddress(ctx, address) == nil || net.ParseIP(address).IsLoopback() {
			return false
		}
	}
	nodeKey, _ := publicKey(h.identity(pushd)) // a missing key matches no server
	keeperKey, _ := publicKey(h.identity(keeper))
	self := keeperapi.Applicant{Name: h.Name, Address: h.Address, NodeKey: nodeKey, KeeperKey: keeperKey}
	return len(identity.FormerRunning(ctx, []keeperapi.FormerHost{self}, keeperapi.CA{}, nil)) > 0
}

// checkOwnAddress refuses an IP address that this machine lacks. A DNS name only has to exist, because other hosts
// may resolve it differently.
func checkOwnAddress(ctx context.Context, address string) error {
	ip := net.ParseIP(address)
	if ip == nil {
		if _, err := net.DefaultResolver.LookupHost(ctx, address); err != nil {
			return fmt.Errorf("cannot resolve %s, so nothing was changed: %s; correct the name, or add --force", address, err.Error())
		}
		return nil
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return fmt.Errorf("cannot list this host's addresses: %w; add --force to skip the check", err)
	}
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.Equal(ip) {
			return nil
		}
	}
	return fmt.Errorf("this host does not have the address %s, so nothing was changed: assign the address first, or add --force if NAT forwards it to this host", address)
}

// replaceAddress keeps the rest of a configuration file as it is.
func (h *host) replaceAddress(program, address string) error {
	text, err := textfile.Read(h.config(program))
	if err != nil {
		return err
	}
	replacer := strings.NewReplacer(`"`+h.Address+`"`, `"`+address+`"`, `"`+h.at(""), `"`+net.JoinHostPort(address, ""))
	var out strings.Builder
	for line := range strings.Lines(string(text)) {
		key, _, _ := strings.Cut(line, "=")
		if !slices.Contains([]string{"id", "node_name"}, strings.TrimSpace(key)) { // a name can equal the address
			line = replacer.Replace(line)
		}
		out.WriteString(line)
	}
	return writeConfig(h.config(program), out.String())
}

func (h *host) restart(ctx context.Context, o *app.Options, programs []string) error {
	if h.root != "" {
		fmt.Fprintln(o.Err, "The new address takes effect when you restart "+app.List(programs, "and")+".")
		return nil
	}
	out, err := exec.CommandContext(ctx, "systemctl", append([]string{"restart"}, programs...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("cannot restart the services: %w: %s; see journalctl -u pushd -u keeper, then repeat this command", err, bytes.TrimSpace(out))
	}
	return nil
}
