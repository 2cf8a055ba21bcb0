package wire

import "strings"

// OffersDeflate reports whether a request head offers permessage-deflate (RFC 7692) in a form that the
// node can accept. An offer that limits the server's window is declined, because all receivers of a
// message share one compressed form.
func OffersDeflate(head []byte) bool {
	for offer := range strings.SplitSeq(strings.Join(headerValues(head, "Sec-WebSocket-Extensions"), ","), ",") {
		if acceptableOffer(strings.Split(offer, ";")) {
			return true
		}
	}
	return false
}

func acceptableOffer(parts []string) bool {
	for _, parameter := range parts[1:] {
		switch name, _, _ := strings.Cut(parameter, "="); strings.TrimSpace(name) {
		case "server_no_context_takeover", "client_no_context_takeover", "client_max_window_bits":
		default:
			return false
		}
	}
	return strings.TrimSpace(parts[0]) == "permessage-deflate"
}
