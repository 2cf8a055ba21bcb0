package probe

import (
	"testing"
)

func TestPerfOnly(t *testing.T) {
	f := func(release string, want bool) {
		t.Helper()
		if got := perfOnly(release); got != want {
			t.Errorf("%q: %v", release, got)
		}
	}
	f("6.18.44-fc", false)
	f("6.10.0", false)
	f("6.9.12", true)
	f("6.6.0", true)
	f("6.5.13-generic", true)
	f("5.15.0-91", true)
	f("7.0", false)
	f("", false)
	f("new", false)
}
