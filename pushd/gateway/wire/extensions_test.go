package wire

import "testing"

func TestOffersDeflate(t *testing.T) {
	for value, want := range map[string]bool{
		"permessage-deflate":                                                true,
		"permessage-deflate; client_max_window_bits":                        true,
		"x-other, permessage-deflate;server_no_context_takeover":            true,
		"permessage-deflate; server_max_window_bits=10, permessage-deflate": true,
		"x-other\r\nsec-websocket-extensions: permessage-deflate":           true,
		"permessage-deflate; server_max_window_bits=10":                     false,
		"permessage-deflate; unknown":                                       false,
		"x-webkit-deflate-frame":                                            false,
		"x-other; permessage-deflate":                                       false,
		"":                                                                  false,
	} {
		if got := OffersDeflate([]byte("GET / HTTP/1.1\r\nSec-WebSocket-Extensions: " + value + "\r\n\r\n")); got != want {
			t.Errorf("%q: %v, want %v", value, got, want)
		}
	}
}
