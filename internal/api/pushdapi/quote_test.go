package pushdapi

import (
	"testing"
)

func TestQuote(t *testing.T) {
	f := func(name, want string) {
		t.Helper()
		if got := Quote(name); got != want {
			t.Errorf("%q: %s, want %s", name, got, want)
		}
	}
	f("u-88121", "u-88121")
	f("ann@example.com", "ann@example.com")
	f("", "''")
	f("-rf", "'-rf'")
	f("=ls", "'=ls'")
	f("a=5%,b", "a=5%,b")
	f("a b", "'a b'")
	f("a;reboot", "'a;reboot'")
	f("$(reboot)", "'$(reboot)'")
	f("a'b", `'a'\''b'`)
	f("a~b", "'a~b'")
	f("ä", "'ä'")
}
