package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/system/setaside"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func isSetAside(e fs.DirEntry) bool { return setaside.Holds(e.Name()) }

const replaceAdvice = "stop pushd and keeper and add --replace, which sets this host's data aside"

var errRunning = errors.New("this host's programs are running, so nothing was changed: stop pushd and keeper, and repeat this command")

func (h *host) isRunning() bool { return h.runs(keeper) || h.installed != nil && h.runs(pushd) }

// markReplaced keeps the time of an existing marker, because that names the directories of the old state.
func (h *host) markReplaced() error {
	if exists(h.identity(pushd).Path(identity.ReplacedFile)) {
		return nil
	}
	if h.isRunning() {
		return errRunning
	}
	return h.markIdentity(pushd, identity.ReplacedFile, "")
}

// retireIfReplaced makes a host that its fleet has replaced look unused, and deletes nothing. The node's
// identity has the marker and moves last, so an interrupted call can be repeated.
func (h *host) retireIfReplaced(ctx context.Context, o *app.Options) error {
	if h.identity(pushd).CheckReplaced(ctx) == nil {
		return nil
	}
	if err := h.retire(ctx, o); err != nil {
		return fmt.Errorf("cannot set aside the files of this replaced host: %w; correct that, and repeat this command", err)
	}
	return nil
}

func (h *host) retire(ctx context.Context, o *app.Options) error {
	node := h.identity(pushd)
	marker, err := os.Stat(node.Path(identity.ReplacedFile))
	if err != nil {
		return err
	}
	name := setaside.Replaced.Name(marker.ModTime())
	if h.root == "" { // the host may rejoin without a keeper
		args := []string{"disable", "--quiet", "--now", pushd, keeper}
		if exists(backupTimerUnit) {
			args = append(args, backupTimer)
		}
		if err := runProgram(ctx, o, "systemctl", args...); err != nil {
			return err
		}
	}
	if h.isRunning() {
		return errors.New("its programs are running: stop pushd and keeper")
	}
	if err := h.setAside(keeper, h.stateDir(keeper), name, ""); err != nil {
		return err
	}
	for _, dir := range []string{h.nodeState(), h.stateDir(pushd)} { // an adopted node can have two
		if err := h.setAside(pushd, dir, name, filepath.Base(string(node))); err != nil {
			return err
		}
	}
	if err := h.setJournalAside(name); err != nil {
		return err
	}
	for _, file := range []string{h.restoredDir(), h.config(keeper), h.config(pushd)} {
		if err := os.Rename(file, file+"."+name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := durable.SyncDir(filepath.Dir(file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	fmt.Fprintf(o.Err, "this host starts anew, so messages that only the old hosts stored are not delivered; its old data is in %s and %s, and its old settings are in %s\n",
		filepath.Join(h.nodeState(), setaside.Dir, name), filepath.Join(h.stateDir(keeper), setaside.Dir, name), h.config(pushd)+"."+name)
	return h.setAside(pushd, h.stateDir(pushd), name, "")
}

// setJournalAside keeps the journal of an unfinished command, which can have credentials, and begins an empty one.
func (h *host) setJournalAside(name string) error {
	if h.journal.Init != nil || h.journal.Recovery != nil {
		if err := h.saveJournal(); err != nil {
			return err
		}
		if err := os.Rename(h.journalFile(), h.journalFile()+"."+name); err != nil {
			return err
		}
	}
	h.journal = journal{}
	return h.saveJournal()
}

// setAside moves the entries of dir into a subdirectory, because dir may be a mount point. A service owns dir, so
// no link may lead out of it.
func (h *host) setAside(program, dir, name, except string) error {
	into := filepath.Join(setaside.Dir, name)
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
	if o, ok := h.owners[program]; ok { // a node lists this directory, and adds to it
		if err := root.Lchown(setaside.Dir, o.uid, o.gid); err != nil {
			return err
		}
	}
	for _, e := range entries {
		if isSetAside(e) || e.Name() == except {
			continue
		}
		if err := root.Rename(e.Name(), filepath.Join(into, e.Name())); err != nil {
			return err
		}
	}
	return errors.Join(durable.SyncDir(filepath.Join(dir, into)), durable.SyncDir(filepath.Join(dir, setaside.Dir)), durable.SyncDir(dir))
}
