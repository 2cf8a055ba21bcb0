package redact

import "testing"

func TestMessage(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		if got := Message(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(`unknown field "usr"`, `unknown field "usr"`)
	f(`user "a\"b" may not join group "c"`, `user xxxxx may not join group xxxxx`)
	f(`cut off: "0123456789012345678901`, `cut off: xxxxx`)
}
