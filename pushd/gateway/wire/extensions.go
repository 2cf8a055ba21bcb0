package wire

import "bytes"

// OffersDeflate reports whether a request head offers permessage-deflate (RFC 7692) in a form that the
// node can accept. An offer that limits the server's window is declined, because all receivers of a
// message share one compressed form. It runs for every handshake, and does not allocate.
func OffersDeflate(head []byte) bool {
	for line := range bytes.Lines(head) {
		name, offers, _ := bytes.Cut(line, []byte(":"))
		if !bytes.EqualFold(name, []byte("Sec-WebSocket-Extensions")) {
			continue
		}
		for offer := range bytes.SplitSeq(offers, []byte(",")) {
			if acceptableOffer(offer) {
				return true
			}
		}
	}
	return false
}

func acceptableOffer(offer []byte) bool {
	extension, rest, more := bytes.Cut(offer, []byte(";"))
	for more {
		var parameter []byte
		parameter, rest, more = bytes.Cut(rest, []byte(";"))
		name, _, _ := bytes.Cut(parameter, []byte("="))
		switch string(bytes.TrimSpace(name)) {
		case "server_no_context_takeover", "client_no_context_takeover", "client_max_window_bits":
		default:
			return false
		}
	}
	return string(bytes.TrimSpace(extension)) == "permessage-deflate"
}
