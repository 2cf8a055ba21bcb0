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

func TestTicketsKeepTheirLongForm(t *testing.T) {
	f := func(pos, earlier, want string) {
		t.Helper()
		if got := withTickets(pos, earlier); got != want {
			t.Errorf("%q after %q becomes %q, want %q", pos, earlier, got, want)
		}
	}
	f("", "e_a.1.tags-1", "")
	f("e-2", "e_a.1.tags-1", "e-2")
	f("e_a.1-2-3", "e_a.1.tags-1", "e_a.1.tags-2-3")
	f("e.turn_a.1_b.2-2", "e_a.1.tags-1", "e.turn_a.1.tags_b.2-2")
	f("e_b.2.more-2", "e_a.1.tags_b.2-1", "e_b.2.more-2")
}
