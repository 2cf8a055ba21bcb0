package setup

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestMissingPassphraseNamesTheAction(t *testing.T) {
	_, err := readPassphrase(filepath.Join(t.TempDir(), "missing"))
	if err == nil || !strings.Contains(err.Error(), "run pushctl init") {
		t.Errorf("got %v", err)
	}
}
