package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/internal/identity"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pki"
	"github.com/pushfleet/pushfleet/internal/tlsfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// replacedPrefix begins the name of a directory in which a replaced host keeps its old state.
const replacedPrefix = "replaced-"

func isSetAside(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), replacedPrefix) }

// checkMembership returns nil if the host is unused, is known to the token's fleet, or is marked as replaced. It
// marks a stopped host that the fleet does not know. A shared CA proves nothing, because a restore keeps the CA.
func (h *host) checkMembership(ctx context.Context, o *app.Options, t joinToken) error {
	if h.installed == nil || errors.Is(h.identity(pushd).CheckReplaced(ctx), identity.ErrReplaced) {
		return nil
	}
	if !h.belongsTo(t) {
		return fmt.Errorf("this host is already set up as %s, for another fleet or role, so nothing was changed: use the token on another host", h.Name)
	}
	err := h.authenticate(ctx, o, t.keepers)
	if err == nil {
		return nil
	}
	at := app.List(t.keepers, "or")
	switch no, refused := errors.AsType[*keeperapi.Error](err); {
	case !refused || no.Code != keeperapi.CodeToken && no.Code != keeperapi.CodeRemoved:
		return fmt.Errorf("this host is already set up as %s, but cannot confirm that the fleet at %s knows it, so nothing was changed: %s; check that those keepers are running, or use a new token", h.Name, at, app.KeeperCause(err))
	case h.joinedWith(t):
		return fmt.Errorf("the fleet at %s no longer knows this host, and the token was already used: create a new one with pushctl invite", at)
	case h.runs(pushd) || h.runs(keeper): // the token may be from the rehearsal of a restore
		return fmt.Errorf("the fleet at %s was restored without this host or has removed it, but the host is running, so nothing was changed: to join as a new host, stop pushd and keeper, and repeat this command", at)
	}
	return h.markIdentity(pushd, identity.ReplacedFile, "")
}

// authenticate presents the host's token in a renewal, which works for shadows and without a leader. A request
// without a revision changes nothing.
func (h *host) authenticate(ctx context.Context, o *app.Options, keepers []string) error {
	token, err := os.ReadFile(h.identity(pushd).Path(identity.TokenFile))
	if err != nil {
		return err
	}
	secure, err := tlsfile.Client(h.identity(pushd).Path(identity.CAFile))
	if err != nil {
		return err
	}
	secure.ServerName = pki.KeeperName
	client := keeperapi.NewClient(keepers, keeperapi.ClientOptions{TLS: secure, Timeout: max(o.Timeout, enrollMax), UserAgent: "pushctl"})
	defer client.Close()
	_, err = client.Renew(ctx, keeperapi.RenewRequest{Token: strings.TrimSpace(string(token)), Part: keeperapi.PartNode, Due: true})
	return err
}

// retireIfReplaced makes a host that its fleet has replaced look unused, and deletes nothing. The node's
// identity has the marker and moves last, so an interrupted call can be repeated.
func (h *host) retireIfReplaced(ctx context.Context, o *app.Options) error {
	node := h.identity(pushd)
	if node.CheckReplaced(ctx) == nil {
		return nil
	}
	marker, err := os.Stat(node.Path(identity.ReplacedFile))
	if err != nil {
		return err
	}
	name := replacedPrefix + marker.ModTime().UTC().Format("20060102T150405Z")
	if h.root == "" { // the host may rejoin without a keeper
		args := []string{"disable", "--quiet", "--now", pushd, keeper}
		if exists(backupTimerUnit) {
			args = append(args, backupTimer)
		}
		if err := runProgram(ctx, o, "systemctl", args...); err != nil {
			return err
		}
	}
	if h.runs(keeper) || h.installed != nil && h.runs(pushd) {
		return errors.New("its programs are running: stop pushd and keeper")
	}
	if err := setAside(h.stateDir(keeper), name, ""); err != nil {
		return err
	}
	for _, dir := range []string{h.nodeState(), h.stateDir(pushd)} { // an adopted node can have two
		if err := setAside(dir, name, filepath.Base(string(node))); err != nil {
			return err
		}
	}
	for _, file := range []string{h.config(keeper), h.config(pushd)} {
		if err := os.Rename(file, file+"."+name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := durable.SyncDir(filepath.Dir(file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	fmt.Fprintf(o.Err, "the fleet has continued without this host, so it joins as a new host, and messages that only the old hosts stored are not delivered; its old data is in %s and %s, and its old settings are in %s\n",
		filepath.Join(h.nodeState(), name), filepath.Join(h.stateDir(keeper), name), h.config(pushd)+"."+name)
	return setAside(h.stateDir(pushd), name, "")
}

// setAside moves the entries of dir into a subdirectory, because dir may be a mount point. A service owns dir, so
// no link may lead out of it.
func setAside(dir, into, except string) error {
	root, err := os.OpenRoot(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer root.Close()
	entries, err := fs.ReadDir(root.FS(), ".")
	if err := errors.Join(err, root.MkdirAll(into, 0o700)); err != nil {
		return err
	}
	for _, e := range entries {
		if isSetAside(e) || e.Name() == except {
			continue
		}
		if err := root.Rename(e.Name(), filepath.Join(into, e.Name())); err != nil {
			return err
		}
	}
	return errors.Join(durable.SyncDir(filepath.Join(dir, into)), durable.SyncDir(dir))
}
