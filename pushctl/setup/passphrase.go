package setup

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

func (h *host) passphraseFile() string { return h.path("etc/pushd/backup-passphrase") }

// currentPassphraseFile is the keeper's copy on a former spare, because a keeper cannot write to /etc.
func (h *host) currentPassphraseFile() string {
	shared := h.identity(keeper).Path(identity.PassphraseFile)
	if info, err := os.Lstat(shared); err == nil && info.Mode().IsRegular() && !exists(h.passphraseFile()) {
		return shared
	}
	return h.passphraseFile()
}

func readPassphrase(file string) (string, error) {
	text, err := textfile.ReadRaw(file)
	if err != nil {
		return "", fmt.Errorf("cannot read the passphrase: %w: give --passphrase-file FILE; for the first backup of an upgraded host, run pushctl init there to create a passphrase", err)
	}
	passphrase, err := textfile.Passphrase(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	if len(passphrase) < passphraseMin {
		return "", fmt.Errorf("the passphrase in %s is too short: use at least %d bytes", file, passphraseMin)
	}
	return passphrase, nil
}

// createPassphrase never replaces the host's passphrase, which may be the only one that opens its backups.
func (h *host) createPassphrase(passphrase string) error {
	if exists(h.passphraseFile()) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(h.passphraseFile()), 0o755); err != nil {
		return err
	}
	return durable.WriteFile(h.passphraseFile(), []byte(passphrase+"\n"), 0o600)
}

// installPassphrase gives a new host the fleet's passphrase, if the fleet has one. Its keeper gets a copy for the
// hosts that join later.
func (h *host) installPassphrase(shared string) error {
	if shared == "" {
		return nil
	}
	if err := h.createPassphrase(shared); err != nil {
		return err
	}
	if own, _ := readPassphrase(h.passphraseFile()); own != shared {
		return nil
	}
	return durable.WriteFile(h.identity(keeper).Path(identity.PassphraseFile), []byte(shared), 0o600)
}

// updateKeeperPassphrase makes the keeper's copy follow an edit of the host's file. The keeper's user owns the copy
// and its directory, so it is written in place, and no link may lead out of the directory.
func (h *host) updateKeeperPassphrase(passphrase string) error {
	root, err := os.OpenRoot(h.stateDir(keeper))
	if err != nil {
		return err
	}
	defer root.Close()
	name := filepath.Join(filepath.Base(string(h.identity(keeper))), identity.PassphraseFile)
	if old, err := root.ReadFile(name); err != nil || string(old) == passphrase { // without a copy, the passphrase is the host's own
		return nil
	}
	return root.WriteFile(name, []byte(passphrase), 0o600)
}
