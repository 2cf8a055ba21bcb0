package setup

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/security/identity"
)

func TestMissingPassphraseNamesTheAction(t *testing.T) {
	_, err := readPassphrase(filepath.Join(t.TempDir(), "missing"))
	if err == nil || !strings.Contains(err.Error(), "run pushctl init") {
		t.Errorf("got %v", err)
	}
}

func TestKeeperHasOnlyTheFleetsPassphrase(t *testing.T) {
	const own, shared, edited = "the passphrase of this host", "the passphrase of the fleet", "an edited passphrase"
	f := func(before, wantFile, wantCopy, wantEditedCopy string) {
		t.Helper()
		h := &host{root: t.TempDir()}
		err := os.MkdirAll(string(h.identity(keeper)), 0o700)
		if before != "" {
			err = errors.Join(err, h.createPassphrase(before))
		}
		err = errors.Join(err, h.installPassphrase(shared))
		file, _ := readPassphrase(h.passphraseFile())
		first, _ := os.ReadFile(h.identity(keeper).Path(identity.PassphraseFile))
		err = errors.Join(err, h.updateKeeperPassphrase(edited))
		second, _ := os.ReadFile(h.identity(keeper).Path(identity.PassphraseFile))
		if err != nil || file != wantFile || string(first) != wantCopy || string(second) != wantEditedCopy {
			t.Errorf("the host has %q, its keeper %q and then %q: %v", file, first, second, err)
		}
	}
	f("", shared, shared, edited)
	f(shared, shared, shared, edited)
	f(own, own, "", "")
}
