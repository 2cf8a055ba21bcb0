package identity

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestCopyStaysStoppedUntilItsMarkerIsDeleted(t *testing.T) {
	dir := Dir(t.TempDir())
	if err := dir.MarkCopy(); err != nil {
		t.Fatal(err)
	}
	if err := dir.CheckReplaced(t.Context()); !errors.Is(err, ErrCopy) || !strings.Contains(err.Error(), "delete "+dir.Path(ReplacedFile)) {
		t.Errorf("with the marker: %v", err)
	}
	if err := errors.Join(os.Remove(dir.Path(ReplacedFile)), dir.CheckReplaced(t.Context())); err != nil {
		t.Errorf("without the marker: %v", err)
	}
}
