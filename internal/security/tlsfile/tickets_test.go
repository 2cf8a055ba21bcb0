package tlsfile_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

// TestTicketsOfServersWithOneSecret: each reads what the other makes, also when
// their clocks are on both sides of a change of keys; half a day later a third key
// is in use.
func TestTicketsOfServersWithOneSecret(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	write := func(secret string) {
		t.Helper()
		if err := os.WriteFile(file+".new", []byte(secret), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}
	open := func(path string) *tlsfile.Tickets {
		t.Helper()
		s, err := tlsfile.OpenTickets(path, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	secret := strings.Repeat("s", 32)
	write(secret + "\n")
	change := time.Unix(0, 0).Add(1000 * 12 * time.Hour)
	a, b := open(file), open(file)
	reads := func(by *tlsfile.Tickets, at time.Time, of *tlsfile.Tickets, made time.Time, want bool) {
		t.Helper()
		if got := slices.Contains(by.Current(at).Keys(), of.Current(made).Keys()[0]); got != want {
			t.Errorf("at %s reads a ticket of %s: %t, want %t", at, made, got, want)
		}
	}
	before, after := change.Add(-time.Second), change.Add(time.Second)
	reads(a, before, b, before, true)
	reads(a, before, b, after, true)
	reads(a, after, b, before, true)
	reads(a, after.Add(12*time.Hour), b, before, false)

	old := a.Current(before)
	write("short")
	if a.Current(before) != old {
		t.Error("a secret that is too short is in use")
	}
	write(strings.Repeat("n", 32))
	if a.Current(before) == old {
		t.Error("the new secret is not in use")
	}
	if _, err := tlsfile.OpenTickets(filepath.Join(t.TempDir(), "absent"), nil); err == nil {
		t.Error("a file that is not there was read")
	}
}
