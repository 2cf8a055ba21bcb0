package selfprobe

import "testing"

func TestPublicURLs(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		if got, err := readURL(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%s: got %q and %v, want %q", text, got, err, want)
		}
	}
	f("push.example", "https://push.example/connect")
	f("wss://cdn.example:8443/push/", "https://cdn.example:8443/push/connect")
	f("http://[2001:db8::1]/connect", "http://[2001:db8::1]/connect")
	f("https://push.example/v1/dispatch/", "https://push.example/v1/dispatch")
	f("ftp://push.example", "")
	f("http://push.example:99999", "")
	f("http://maria:secret@push.example", "")
}
