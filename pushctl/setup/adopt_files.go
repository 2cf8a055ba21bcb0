package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// beforeAdopt names the originals that an adoption keeps: a suffix of files, and a folder in the keeper's state directory.
const beforeAdopt = "before-adopt"

// oldKeeperValues reads keeper.toml as it was before the adoption began.
func (h *host) oldKeeperValues() (configitem.Values, error) {
	text, err := textfile.Read(h.config(keeper) + "." + beforeAdopt)
	if err != nil {
		return h.readValues(keeper)
	}
	return configitem.ParseValues(text)
}

// keepOriginals copies the configuration files, and moves the keeper's state aside. It does each only once.
func (h *host) keepOriginals() error {
	for _, program := range []string{pushd, keeper} {
		text, err := os.ReadFile(h.config(program))
		saved := h.config(program) + "." + beforeAdopt
		if err == nil && !exists(saved) {
			err = durable.WriteFile(saved, text, 0o600)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	saved := filepath.Join(h.stateDir(keeper), beforeAdopt)
	if exists(saved) {
		return nil
	}
	part := saved + ".part"
	if err := os.MkdirAll(part, 0o700); err != nil {
		return err
	}
	if err := h.eachKeeperFile(func(path string) error { return os.Rename(path, filepath.Join(part, filepath.Base(path))) }); err != nil {
		return err
	}
	return os.Rename(part, saved)
}

// eachKeeperFile visits the entries of the keeper's state directory that a keeper has written.
func (h *host) eachKeeperFile(visit func(path string) error) error {
	entries, err := os.ReadDir(h.stateDir(keeper))
	for _, e := range entries {
		if e.Name() != "identity" && !strings.HasPrefix(e.Name(), beforeAdopt) {
			err = errors.Join(err, visit(filepath.Join(h.stateDir(keeper), e.Name())))
		}
	}
	return err
}

// adoptKeeperState gives the new keeper a copy of the state of the node's embedded keeper, or of the host's keeper.
func (h *host) adoptKeeperState() error {
	old, err := h.oldKeeperValues()
	if err == nil {
		err = h.keepOriginals()
	}
	if err != nil || h.adopted.text("keeper") == "off" {
		return err
	}
	source := strings.Join(old.List("state_dir"), "")
	if h.adopted.text("keeper") == "" {
		source = filepath.Join(h.adopted.stateDir, "keeper")
	} else if source == "" || filepath.Clean(source) == h.stateDir(keeper) {
		source = filepath.Join(h.stateDir(keeper), beforeAdopt)
	}
	if entries, _ := os.ReadDir(source); len(entries) == 0 {
		return fmt.Errorf("%s has no keeper state, so the fleet would lose its tokens and knobs: run pushctl init --adopt on a host with a keeper", source)
	}
	if err := h.eachKeeperFile(os.RemoveAll); err != nil { // an interrupted copy
		return err
	}
	if err := copyTree(source, h.stateDir(keeper)); err != nil {
		return fmt.Errorf("copy the keeper's state: %w", err)
	}
	return durable.WriteFile(h.identity(keeper).Path(identity.AdoptFile), nil, 0o600)
}

// copyTree copies folders and regular files durably, for their owner only.
func copyTree(from, to string) error {
	source := os.DirFS(from)
	return fs.WalkDir(source, ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir():
			return os.MkdirAll(filepath.Join(to, name), 0o700)
		case !e.Type().IsRegular():
			return nil
		}
		content, err := fs.ReadFile(source, name)
		if err != nil {
			return err
		}
		return durable.WriteFile(filepath.Join(to, name), content, 0o600)
	})
}
