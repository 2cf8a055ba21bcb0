package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// readyMax is how long a host may take to become a working part of its fleet.
const readyMax = 2 * time.Minute

type owner struct{ uid, gid int }

// serviceUsers checks that this process can set up the package's services.
func serviceUsers() (map[string]owner, error) {
	if runtime.GOOS != "linux" {
		return nil, errors.New("a host needs Linux: to use this machine as an operator, get a token with pushctl invite --operator")
	}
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
	tree := string(h.identity(program))
	if program == keeper { // which may have an adopted state
		tree = h.stateDir(keeper)
	}
	return errors.Join(os.Lchown(h.stateDir(program), o.uid, o.gid),
		filepath.WalkDir(tree, func(path string, _ fs.DirEntry, err error) error {
			return errors.Join(err, os.Lchown(path, o.uid, o.gid))
		}))
}

// hostResult describes a host that was set up.
type hostResult struct {
	Fleet   string   `json:"fleet"`
	Name    string   `json:"name"`
	Address string   `json:"address"`
	Keeper  bool     `json:"keeper"` // it runs a keeper and a store replica
	Shadow  bool     `json:"shadow,omitempty"`
	Keepers int      `json:"keepers"`         // of the fleet
	Start   []string `json:"start,omitempty"` // the commands that are left to run, with --root

	Backups    string `json:"backups,omitempty"` // the timer's directory
	Passphrase string `json:"passphrase_file,omitempty"`

	Spare bool   `json:"spare,omitempty"` // its keeper is on standby
	Shard string `json:"shard,omitempty"`

	Gateway bool `json:"gateway,omitempty"`

	region string // the other replicas of its shard belong there too
}

func (r *hostResult) lines() []string {
	runs := "a node"
	switch {
	case r.Keeper && (r.Keepers == keeperapi.FleetKeepers-1 || r.Shard != ""):
		runs = "a node and a keeper"
	case r.Keeper:
		runs = "a node, a keeper and a store replica"
	}
	fleet := "fleet"
	if r.Fleet != "" && r.Fleet != fleet { // the default name would repeat the word
		fleet += " " + r.Fleet
	}
	lines := []string{fmt.Sprintf("%s (%s) is in the %s, with %s", r.Name, r.Address, fleet, runs)}
	switch {
	case r.Shard != "":
		lines = append(lines, "it serves the shard "+r.Shard+", which has one copy until it has three hosts",
			"during a restore, repeat that command now; a shard that pushctl shards does not list needs pushctl shards add "+r.Shard)
	case r.Gateway:
		lines = append(lines, "it is a gateway: it has no keeper or replica, so you can stop it at any time")
	case r.Spare:
		lines = append(lines, "it is a spare, and takes over a keeper or a store replica when the fleet lacks one")
	case r.Keepers < keeperapi.FleetKeepers:
		lines = append(lines, fmt.Sprintf("stored messages have one copy until their store has %d hosts", keeperapi.FleetKeepers))
	}
	if r.Shadow {
		lines = []string{fmt.Sprintf("%s (%s) is a shadow of the %s; it cannot reach real users", r.Name, r.Address, fleet),
			"Mirror traffic to it: pushctl tee start --from NODE --to " + r.Name}
	}
	if r.Backups != "" {
		lines = append(lines, backupsLine(r.Backups, r.Passphrase))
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
	r := &hostResult{Fleet: e.Settings.Name, Name: h.Name, Address: h.Address, Keeper: e.Keeper != nil, Shadow: e.Shadow, Keepers: len(e.Node.Keepers)}
	r.Spare, r.Shard = h.identity(keeper).OnStandby(), h.installed.Shard
	r.region = regionIn(h.installed.Labels)
	progress := app.Progress{Options: o}
	for _, program := range programs {
		if h.root != "" {
			if h.moving || !h.runs(program) {
				r.Start = append(r.Start, h.startCommand(program))
			}
			continue
		}
		progress.Tell("starting " + program)
		if err := enable(ctx, program); err != nil {
			return r, err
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
			return r, app.Partial(fmt.Errorf("the host is set up, but is still waiting for %s: see pushctl status and journalctl -u pushd -u keeper, then repeat this command", waiting))
		}
		progress.Tell("waiting for " + waiting)
		select {
		case <-ctx.Done():
			return r, ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func (h *host) runs(program string) bool {
	if program == keeper && (h.installed == nil || !h.identity(keeper).OnStandby()) { // on standby, it has no socket
		return listens(h.keeperSocket())
	}
	return listens(cmp.Or(h.installed.Socket, h.adminSocket()))
}

func (h *host) startCommand(program string) string {
	return "env " + program + " --config " + pushdapi.Quote(h.config(program))
}

func enable(ctx context.Context, program string) error {
	if out, err := exec.CommandContext(ctx, "systemctl", "enable", "--now", program+".service").CombinedOutput(); err != nil {
		return fmt.Errorf("the host is set up, but %s did not start: %w: %s; see journalctl -u %[1]s, then repeat this command",
			program, err, strings.TrimSpace(string(out)))
	}
	return nil
}

// waitsFor returns what the host lacks; "" if it works.
func (h *host) waitsFor(ctx context.Context, r *hostResult) string {
	node := pushdapi.New(cmp.Or(h.installed.Socket, h.adminSocket()), pushdapi.Options{})
	defer node.Close()
	s, err := node.Stats(ctx)
	switch {
	case err != nil:
		return "pushd: " + app.Cause(err)
	case h.moving && !h.identity(pushd).Covers(h.Address):
		return "a certificate for " + h.Address + firstProblem(s)
	case !s.Follow.Connected && !r.Shadow:
		return "a session with the keepers (port " + keeperapi.Port + ")"
	case exists(h.identity(keeper).Path(identity.ItemsFile)):
		return "the keeper to distribute the settings"
	case !s.Ready():
		return "pushd to be ready" + firstProblem(s)
	case r.Shadow:
		return ""
	case hasProblem(s, "link_down") && !h.adopting:
		return "links to the other nodes" + needsPort(linkPort)
	case h.adopting && s.Inbox != nil && !hasSingleStore(s.Inbox): // the other replicas may not be adopted yet
	case r.Shard != "": // pushctl shards add or a restore waits for the shard
	case r.Keepers >= keeperapi.FleetKeepers && awaitsReplicas(s.Inbox):
		return "three replicas of the store" + needsPort(replicaPort)
	case s.Inbox != nil && !s.Inbox.Ready && (len(s.Inbox.Stores) != 2 || hasSingleStore(s.Inbox)): // two new replicas need a third
		return "the store" + firstProblem(s)
	}
	if !r.Keeper {
		return ""
	}
	member := keeperapi.NewClient([]string{h.keeperSocket()}, keeperapi.ClientOptions{})
	defer member.Close()
	status, err := member.Status(ctx)
	if err != nil || !slices.ContainsFunc(status.Members, func(m keeperapi.Member) bool { return m.ID == h.Name && m.Voter }) {
		return "the keeper to become a voting member" + needsPort(keeperapi.RaftPort)
	}
	return ""
}

func needsPort(port string) string {
	return " (port " + port + " must be open between the hosts, in both directions)"
}

func hasSingleStore(b *pushdapi.Inbox) bool {
	return slices.ContainsFunc(b.Stores, func(s pushdapi.Store) bool { return s.Copies == 1 })
}

// awaitsReplicas reports whether the store is not open, or is about to grow.
func awaitsReplicas(b *pushdapi.Inbox) bool {
	return b == nil || !b.Ready || len(b.Stores) >= keeperapi.FleetKeepers && hasSingleStore(b) ||
		slices.ContainsFunc(b.Stores, func(s pushdapi.Store) bool { return s.Brings })
}

func hasProblem(s *pushdapi.Stats, code string) bool {
	return slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == code })
}

func firstProblem(s *pushdapi.Stats) string {
	if len(s.Problems) == 0 {
		return ""
	}
	return " (" + s.Problems[0].Message + ")"
}
