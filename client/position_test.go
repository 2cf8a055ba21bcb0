package client

import "testing"

func TestHoldUser(t *testing.T) {
	f := func(held, pos, want string) {
		t.Helper()
		if got := holdUser(held, pos); got != want {
			t.Errorf("holdUser(%q, %q) = %q, want %q", held, pos, got, want)
		}
	}
	f("e-0-5-5", "e-1-5-9", "e-0-5-9")
	f("e-0-5", "e-0-6", "e-0-5")
	f("e-0-0-0-5", "e-0-6-9", "e-0-0-9-5")
	f("e-0-6-0-5", "e-0-7-9", "e-0-6-9")
	f("e-3", "etag-4-6-9", "etag-3-0-9")
	f("old-3-5", "new-1-6-9", "new-1-5-9")
	f("", "e-1-6-9", "")
}
