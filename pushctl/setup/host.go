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
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/internal/identity"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pki"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// The programs, which also name their users, units and directories.
const (
	pushd  = "pushd"
	keeper = "keeper"
)

// attemptFile has the hash of the join token for which the keys beside it were made.
const attemptFile = "attempt"

// host is the machine that is being set up.
type host struct {
	keeperapi.Applicant
	root   string           // prefix of all paths; "" for the machine itself
	owners map[string]owner // by program; empty with a root
}

func hostFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "name", Usage: "use `NAME` for this machine (default: its host name)"},
		&cli.StringFlag{Name: "address", Usage: "use `HOST`, an IP address or DNS name, as the address at which other machines reach this host (default: detected automatically)"},
		&cli.StringFlag{Name: "root", Usage: "keep all files under `DIR`, and print the start commands instead of using systemd"},
	}
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// newHost checks the flags, and that the machine is unused. detect returns the default address.
func newHost(o *app.Options, c *cli.Context, detect func() (string, error)) (h *host, err error) {
	short, _, _ := strings.Cut(o.Hostname, ".")
	h = &host{Applicant: keeperapi.Applicant{Name: cmp.Or(c.String("name"), short), Address: strings.ToLower(c.String("address"))}}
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
	if c.IsSet("root") && c.String("root") == "" {
		return nil, app.Usagef("--root is empty: give a directory, or leave the flag out")
	}
	if c.IsSet("root") {
		h.root, err = filepath.Abs(c.String("root"))
	} else {
		h.owners, err = serviceUsers()
	}
	if err != nil {
		return nil, err
	}
	return h, h.checkUnused()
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
		text, err := os.ReadFile(h.config(program))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		interrupted := program == keeper && strings.HasPrefix(string(text), configHead) // pushd.toml is written last
		if setting.Match(text) && !interrupted {
			found = append(found, h.config(program))
		}
	}
	if _, err := os.Stat(filepath.Join(h.stateDir(pushd), "inbox")); err == nil {
		found = append(found, h.stateDir(pushd))
	}
	if entries, _ := os.ReadDir(h.stateDir(keeper)); len(entries) > 1 || len(entries) == 1 && entries[0].Name() != "identity" {
		found = append(found, h.stateDir(keeper))
	}
	if len(found) > 0 {
		return fmt.Errorf("this host is already set up, so nothing was changed: to start over, stop pushd and keeper, and move or delete %s", app.List(found, "and"))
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
	node, member := h.identity(pushd), h.identity(keeper)
	if last, _ := os.ReadFile(node.Path(attemptFile)); string(last) != attempt {
		token := rand.Text()
		for _, d := range []identity.Dir{node, member} {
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
		if err := durable.WriteFile(node.Path(attemptFile), []byte(attempt), 0o600); err != nil {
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

func publicKey(d identity.Dir) ([]byte, error) {
	key, err := os.ReadFile(d.Path(identity.KeyFile))
	if err != nil {
		return nil, err
	}
	return pki.PublicKey(string(key))
}

// install writes the certificates and the configuration, and returns the programs to start, in order.
func (h *host) install(e *keeperapi.Enrolled) (programs []string, err error) {
	if e.Keeper != nil {
		programs = append(programs, keeper)
		if err := h.installProgram(keeper, e.Keeper, h.keeperConfig()); err != nil {
			return nil, err
		}
	}
	if e.Settings.JWTKeys != "" {
		if err := writeConfig(h.jwtKeysFile(), e.Settings.JWTKeys); err != nil {
			return nil, err
		}
	}
	if err := h.installProgram(pushd, &e.Node, h.nodeConfig(e)); err != nil {
		return nil, err
	}
	if e.Keeper == nil {
		err = os.RemoveAll(string(h.identity(keeper)))
	}
	return append(programs, pushd), errors.Join(err, os.Remove(h.identity(pushd).Path(attemptFile)))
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
	if err := durable.WriteFile(path, []byte(text), 0o644); err != nil {
		return err
	}
	return os.Chmod(path, 0o644)
}
