package tlsfile_test

import (
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

func TestReloadKeepsAValidCertificate(t *testing.T) {
	ca, dir := tlstest.New(t), t.TempDir()
	ca.Ago = 2 * time.Hour
	files := ca.Issue(dir, "push.example")
	files.Hosts = []string{"push.example"}
	s, err := tlsfile.Open(files, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	f := func(ago time.Duration, name, cause string) {
		t.Helper()
		before, _ := s.Current()
		ca.Ago = ago
		ca.Issue(dir, name)
		distinct := time.Unix(int64(ago.Hours())+int64(100*len(name)), 0) // on file systems with a coarse clock
		if err := os.Chtimes(files.Cert, distinct, distinct); err != nil {
			t.Fatal(err)
		}
		after, _ := s.Current()
		kept := before[0].Leaf == after[0].Leaf
		if failing := s.Describe("").Failing; kept != (cause != "") || !strings.Contains(failing, cause) {
			t.Errorf("%s from %s ago: kept the old one: %v, failing: %q", name, ago, kept, failing)
		}
	}
	f(0, "push.example", "")
	f(2*time.Hour, "push.example", "expired at")
	f(-2*time.Hour, "push.example", "not valid before")
	f(0, "other.example", "no certificate is valid for push.example")
	f(0, "push.example", "")

	_, roots := s.Loaded()
	if tlsfile.CheckRoots(roots, time.Now().Add(2*time.Hour)) == nil {
		t.Error("an expired CA passes")
	}
	if tlsfile.CheckRootsReplacement(roots, slices.Concat(roots, roots[:100]), time.Now()) == nil {
		t.Error("a truncated CA file passes")
	}
}
