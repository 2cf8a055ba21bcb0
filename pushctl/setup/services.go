package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// readyMax is how long a host may take to become a working part of its fleet.
const readyMax = 2 * time.Minute

type owner struct{ uid, gid int }

// serviceUsers checks that this process can set up the package's services.
func serviceUsers() (map[string]owner, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("setting up a host needs root: use sudo, or keep all files in one directory with --root DIR")
	}
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil, errors.New("systemd is not running here: use --root DIR (or --root /), and start the programs yourself")
	}
	owners := map[string]owner{}
	for _, name := range []string{pushd, keeper} {
		u, err := user.Lookup(name)
		if err != nil {
			return nil, fmt.Errorf("%w: install the pushfleet package first, or use --root DIR", err)
		}
		uid, _ := strconv.Atoi(u.Uid) // numbers on Linux
		gid, _ := strconv.Atoi(u.Gid)
		owners[name] = owner{uid, gid}
	}
	return owners, nil
}

// handOver gives a program's user its identity, which it renews.
func (h *host) handOver(program string) error {
	o, ok := h.owners[program]
	if !ok {
		return nil
	}
	return errors.Join(os.Lchown(h.stateDir(program), o.uid, o.gid),
		filepath.WalkDir(string(h.identity(program)), func(path string, _ fs.DirEntry, err error) error {
			return errors.Join(err, os.Lchown(path, o.uid, o.gid))
		}))
}

// hostResult describes a host that was set up.
type hostResult struct {
	Fleet   string   `json:"fleet"`
	Name    string   `json:"name"`
	Address string   `json:"address"`
	Keeper  bool     `json:"keeper"`          // it runs a keeper and a store replica
	Keepers int      `json:"keepers"`         // of the fleet
	Start   []string `json:"start,omitempty"` // the commands that are left to run, with --root
}

func (r *hostResult) lines() []string {
	runs := "a node"
	if r.Keeper {
		runs = "a node, a keeper and a store replica"
	}
	lines := []string{fmt.Sprintf("%s (%s) is in the fleet %s, with %s", r.Name, r.Address, r.Fleet, runs)}
	if r.Keepers < keeperapi.FleetKeepers {
		lines = append(lines, fmt.Sprintf("the message store needs %d hosts to start; the fleet has %d", keeperapi.FleetKeepers, r.Keepers))
	}
	if len(r.Start) > 0 {
		lines = append(lines, "", "Nothing was started. Run:")
	}
	for _, command := range r.Start {
		lines = append(lines, "  "+command)
	}
	return lines
}

// start starts the programs with systemd, and waits until they work. With a root it only lists the commands.
func (h *host) start(ctx context.Context, o *app.Options, e *keeperapi.Enrolled, programs []string) (*hostResult, error) {
	r := &hostResult{Fleet: e.Settings.Name, Name: h.Name, Address: h.Address, Keeper: e.Keeper != nil, Keepers: len(e.Node.Keepers)}
	progress := app.Progress{Options: o}
	for _, program := range programs {
		if h.root != "" {
			r.Start = append(r.Start, "env "+program+" --config "+pushdapi.Quote(h.config(program)))
			continue
		}
		progress.Tell("starting " + program)
		if out, err := exec.CommandContext(ctx, "systemctl", "enable", "--now", program+".service").CombinedOutput(); err != nil {
			return r, fmt.Errorf("the host is set up, but %s did not start: %w: %s; see journalctl -u %[1]s, then run systemctl enable --now %[4]s",
				program, err, strings.TrimSpace(string(out)), strings.Join(programs, " "))
		}
	}
	if h.root != "" {
		return r, nil
	}
	for end := time.Now().Add(readyMax); ; {
		waiting := h.waitsFor(ctx, r)
		if waiting == "" {
			return r, nil
		}
		if time.Now().After(end) {
			return r, app.Partial(fmt.Errorf("the host is set up, but is still waiting for %s: check the firewall, pushctl status, and journalctl -u pushd -u keeper", waiting))
		}
		progress.Tell("waiting for " + waiting)
		select {
		case <-ctx.Done():
			return r, ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// waitsFor returns what the host lacks; "" if it works.
func (h *host) waitsFor(ctx context.Context, r *hostResult) string {
	node := pushdapi.New(h.adminSocket(), pushdapi.Options{})
	defer node.Close()
	s, err := node.Stats(ctx)
	switch {
	case err != nil:
		return "pushd: " + app.Cause(err)
	case !s.Follow.Connected:
		return "a session with the keepers"
	case !s.Ready():
		return "pushd to be ready"
	case r.Keepers >= keeperapi.FleetKeepers && (s.Inbox == nil || !s.Inbox.Ready):
		return "the store"
	case !r.Keeper:
		return ""
	}
	member := keeperapi.NewClient([]string{h.keeperSocket()}, keeperapi.ClientOptions{})
	defer member.Close()
	status, err := member.Status(ctx)
	if err != nil || !slices.ContainsFunc(status.Members, func(m keeperapi.Member) bool { return m.ID == h.Name && m.Voter }) {
		return "the keeper to become a voting member"
	}
	return ""
}
