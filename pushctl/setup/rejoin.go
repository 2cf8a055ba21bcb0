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
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// replacedPrefix begins the name of a directory in which a replaced host keeps its old state.
const replacedPrefix = "replaced-"

func isSetAside(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), replacedPrefix) }

// retireIfReplaced makes a host that pushctl recover has replaced look unused, and deletes nothing. The node's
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
		if err := durable.SyncDir(filepath.Dir(file)); err != nil {
			return err
		}
	}
	fmt.Fprintf(o.Err, "pushctl recover has replaced this host, so it joins as a new host; its old data is in %s and %s, and its old settings are in %s\n",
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
