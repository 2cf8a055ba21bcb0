package setup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// The programs, which also name their users, units and directories.
const (
	pushd  = "pushd"
	keeper = "keeper"
)

// fleetNameFile has the name of the fleet, beside the node's keys.
const fleetNameFile = "fleet"

// host is the machine that is being set up.
type host struct {
	keeperapi.Applicant
	root   string           // prefix of all paths; "" for the machine itself
	owners map[string]owner // by program; empty with a root

	journal   journal
	installed *installation      // nil until init or join has written all files
	domains   configitem.Domains // of --domain
	adopted   *adoption          // nil unless a node that was set up by hand is being adopted
	adopting  bool               // --adopt, also when the command is repeated
	emptied   bool               // only the configuration of an earlier installation is left
	moving    bool               // the address has just changed
	shard     string             // of its replica; "" is the main shard
	region    string

	backup     *manifest // nil unless it is being restored
	passphrase string    // of --restore
}

func hostFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "name", Usage: "use `NAME` for this machine (default: its host name)"},
		&cli.StringFlag{Name: "address", Usage: "use `HOST`, an IP address or DNS name, as the address at which other machines reach this host (default: detected automatically)"},
		&cli.StringFlag{Name: "region", Usage: "give this host's node the label region=`NAME`"},
		&cli.BoolFlag{Name: "adopt", Usage: "keep the settings and data of this machine's stopped node and keeper, which were set up by hand"},
		&cli.BoolFlag{Name: "replace", Usage: "for a join or restore on a stopped host of a fleet: set its data and settings aside, and start anew"},
		&cli.StringFlag{Name: "root", Usage: "keep all files under `DIR`, and print the start commands instead of using systemd"},
	}
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// openHost finds the machine's files, and reads what an earlier init or join has written.
func openHost(c *cli.Context) (h *host, err error) {
	if c.IsSet("root") && c.String("root") == "" {
		return nil, app.Usagef("--root is empty: give a directory, or leave the flag out")
	}
	h = &host{adopting: c.Bool("adopt")}
	if c.IsSet("root") {
		h.root, err = filepath.Abs(c.String("root"))
	} else {
		h.owners, err = serviceUsers()
	}
	if err != nil {
		return nil, err
	}
	if err := h.readJournal(); err != nil {
		return nil, err
	}
	return h, h.readInstallation()
}

// newHost checks the flags, and that the machine is either unused or installed. detect returns the default address.
func newHost(o *app.Options, c *cli.Context, detect func() (string, error)) (*host, error) {
	h, err := openHost(c)
	if err != nil {
		return nil, err
	}
	if err := h.readPlace(c); err != nil {
		return nil, err
	}
	if h.installed != nil {
		return h, cmp.Or(h.identity(pushd).CheckReplaced(c.Context), h.checkSame(c))
	}
	short, _, _ := strings.Cut(o.Hostname, ".")
	if h.adopting {
		if err := h.readAdoption(); err != nil {
			return nil, err
		}
		short = cmp.Or(h.adopted.text("node_name"), short)
		if c.IsSet("name") && c.String("name") != short {
			return nil, app.Usagef("an adopted node keeps its name, %s: leave out --name", short)
		}
	}
	h.Name, h.Address = cmp.Or(c.String("name"), short), app.CanonicalHost(c.String("address"))
	if !hostName.MatchString(h.Name) {
		return nil, app.Usagef("%q is not a valid name: set --name to at most 63 characters (letters, digits, dots, underscores or hyphens)", h.Name)
	}
	if h.Address == "" {
		if h.Address, err = detect(); err != nil {
			return nil, err
		}
	}
	if err := pki.CheckAddress(h.Address); err != nil {
		return nil, app.Usagef("--address: %w", err)
	}
	if ip := net.ParseIP(h.Address); ip != nil && checkOwnAddress(c.Context, h.Address) != nil {
		fmt.Fprintf(o.Err, "warning: this host does not have the address %s; unless NAT forwards it here, correct it with pushctl readdress\n", ip)
	}
	if h.adopted != nil {
		return h, nil
	}
	return h, h.checkUnused()
}

// readPlace checks --shard and --region.
func (h *host) readPlace(c *cli.Context) error {
	if h.region = c.String("region"); c.IsSet("region") && !hostName.MatchString(h.region) {
		return app.Usagef("--region %.80q: use at most 63 characters (letters, digits, dots, underscores or hyphens)", h.region)
	}
	if h.adopting && (c.IsSet("shard") || c.IsSet("region")) {
		return app.Usagef("an adopted node keeps its shard and its labels: leave out --shard and --region")
	}
	if !c.IsSet("shard") || c.String("shard") == keeperapi.MainShard {
		return nil
	}
	h.shard = c.String("shard")
	if err := keeperapi.CheckShardName(h.shard); err != nil {
		return app.Usagef("--shard: %w", err)
	}
	return nil
}

func (h *host) path(elements ...string) string {
	return filepath.Join(append([]string{h.root, "/"}, elements...)...)
}

func (h *host) config(program string) string   { return h.path("etc", program, program+".toml") }
func (h *host) stateDir(program string) string { return h.path("var/lib", program) }
func (h *host) adminSocket() string            { return h.path("run/pushd/admin.sock") }
func (h *host) keeperSocket() string           { return h.path("run/keeper/keeper.sock") }

func (h *host) identity(program string) identity.Dir {
	return identity.Dir(filepath.Join(h.stateDir(program), "identity"))
}

var setting = regexp.MustCompile(`(?m)^\s*[^#\s]`)

// checkUnused refuses a machine whose configuration or data would be overwritten.
func (h *host) checkUnused() error {
	var found []string
	for _, program := range []string{pushd, keeper} {
		text, err := textfile.Read(h.config(program))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		interrupted := (program == keeper || h.emptied) && strings.HasPrefix(string(text), configHead) // pushd.toml is written last
		if setting.Match(text) && !interrupted {
			found = append(found, h.config(program))
		}
	}
	if _, err := os.Stat(filepath.Join(h.stateDir(pushd), "inbox")); err == nil {
		found = append(found, h.stateDir(pushd))
	}
	entries, _ := os.ReadDir(h.stateDir(keeper))
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "identity" && !isSetAside(e) }) {
		found = append(found, h.stateDir(keeper))
	}
	if len(found) > 0 {
		return fmt.Errorf("this host was set up by hand (%s), so nothing was changed: to keep its settings and data, stop pushd and keeper, and add --adopt", app.List(found, "and"))
	}
	if c, err := net.Dial("unix", h.adminSocket()); err == nil {
		c.Close()
		return errors.New("pushd is running on this host, so nothing was changed: stop pushd first")
	}
	return nil
}

// makeKeys makes the host's token and private keys. It keeps those of an earlier attempt with the
// same join token, which the keepers may have enrolled already.
func (h *host) makeKeys(attempt string) error {
	if h.emptied && h.adopted == nil { // with new keys, the old file would look like a finished installation
		if err := os.Rename(h.config(pushd), h.config(pushd)+".old"); err != nil {
			return err
		}
	}
	node, member := h.identity(pushd), h.identity(keeper)
	if h.journal.Attempt != attempt || !exists(node.Path(identity.TokenFile)) {
		if err := h.replaceKeys(attempt); err != nil {
			return err
		}
	}
	token, err := os.ReadFile(node.Path(identity.TokenFile))
	if err != nil {
		return err
	}
	h.Hash = keeperapi.HashToken(string(token))
	if h.NodeKey, err = publicKey(node); err != nil {
		return err
	}
	h.KeeperKey, err = publicKey(member)
	return err
}

func (h *host) replaceKeys(attempt string) error {
	if h.journal.Attempt != "" { // its keys are about to be deleted
		h.journal.Attempt = ""
		if err := h.saveJournal(); err != nil {
			return err
		}
	}
	token := rand.Text()
	for _, d := range []identity.Dir{h.identity(pushd), h.identity(keeper)} {
		key, err := pki.NewKey()
		if err == nil {
			err = errors.Join(os.RemoveAll(string(d)), os.MkdirAll(filepath.Dir(filepath.Dir(string(d))), 0o755), os.MkdirAll(string(d), 0o700))
		}
		if err == nil {
			err = errors.Join(durable.WriteFile(d.Path(identity.KeyFile), []byte(key), 0o600), durable.WriteFile(d.Path(identity.TokenFile), []byte(token), 0o600))
		}
		if err != nil {
			return err
		}
	}
	h.journal.Attempt = attempt
	return h.saveJournal()
}

func publicKey(d identity.Dir) ([]byte, error) {
	key, err := os.ReadFile(d.Path(identity.KeyFile))
	if err != nil {
		return nil, err
	}
	return pki.PublicKey(string(key))
}

// install writes the certificates and the configuration.
func (h *host) install(e *keeperapi.Enrolled) (err error) {
	config := inherit(h.nodeConfig(e), e.HostSettings, fleetSettings(e))
	if h.adopted != nil {
		config = h.adoptedConfig(h.nodeConfig(e))
		if err := h.keepOriginals(); err != nil {
			return err
		}
	}
	switch {
	case e.Shadow:
		err = durable.WriteFile(h.identity(pushd).Path(identity.TeeSecretFile), []byte(rand.Text()+rand.Text()), 0o600)
	case e.Gateway:
	case e.Keeper == nil:
		err = h.installStandby(e)
	default:
		if err = h.installPassphrase(e.BackupPassphrase); err == nil {
			err = h.installProgram(keeper, e.Keeper, h.keeperConfig())
		}
	}
	if err != nil {
		return err
	}
	if e.NodeSettings != "" {
		if err := durable.WriteFile(h.identity(pushd).Path(identity.SettingsFile), []byte(e.NodeSettings), 0o600); err != nil {
			return err
		}
	}
	if e.Settings.JWTKeys != "" && !e.KeysReplaced {
		if err := writeConfig(h.jwtKeysFile(), e.Settings.JWTKeys); err != nil {
			return err
		}
	}
	if err := durable.WriteFile(h.identity(pushd).Path(fleetNameFile), []byte(e.Settings.Name), 0o600); err != nil {
		return err
	}
	if err := h.installProgram(pushd, &e.Node, config); err != nil {
		return err
	}
	if e.Shadow || e.Gateway {
		err = os.RemoveAll(string(h.identity(keeper)))
	}
	return errors.Join(err, h.readInstallation())
}

func (h *host) installProgram(program string, b *keeperapi.Bundle, config string) error {
	if err := h.identity(program).Install(b); err != nil {
		return err
	}
	if err := h.handOver(program); err != nil {
		return err
	}
	return writeConfig(h.config(program), config)
}

// writeConfig writes a file without secrets that the services can read, whatever the umask is.
func writeConfig(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if old, err := os.Stat(path); err == nil && old.Mode()&0o004 == 0 { // the operator may have put a secret into it
		return app.WriteFile(path, app.Shared, app.Content([]byte(text)))
	}
	staged := path + ".staged" // the file must not appear before it is readable
	if err := durable.WriteFile(staged, []byte(text), 0o644); err != nil {
		return err
	}
	if err := os.Chmod(staged, 0o644); err != nil {
		return err
	}
	if err := os.Rename(staged, path); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}
