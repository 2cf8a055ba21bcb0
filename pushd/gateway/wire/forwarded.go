package wire

import (
	"bytes"
	"net/netip"
	"strings"

	"github.com/pushfleet/pushfleet/internal/security/localuser"
)

// forwardedMax is how many hops of a chain of proxies are read.
const forwardedMax = 16

// Forwarded returns the addresses that proxies have recorded in a request head that
// ParseRequest has accepted, the nearest hop first. Any client can send such headers.
// X-Forwarded-For wins over Forwarded (RFC 7239), because most proxies write the former and
// pass the latter on as the client sent it. The list ends before the first entry that is no
// address. It is read from the right, without regard to quotes, so that nothing a client has
// put in front changes how a proxy's entry is read.
func Forwarded(head []byte) (hops []netip.Addr) {
	lines, standard := headerValues(head, "X-Forwarded-For"), false
	if len(lines) == 0 {
		lines, standard = headerValues(head, "Forwarded"), true
	}
	for rest := strings.Join(lines, ","); rest != "" && len(hops) < forwardedMax; {
		comma := strings.LastIndexByte(rest, ',')
		entry := strings.TrimSpace(rest[comma+1:])
		if rest = rest[:max(0, comma)]; entry == "" {
			continue
		}
		if standard {
			entry = forParameter(entry)
		}
		a, ok := parseHop(entry)
		if !ok {
			break
		}
		hops = append(hops, a)
	}
	return hops
}

func headerValues(head []byte, name string) (values []string) {
	for line := range bytes.Lines(head) {
		if key, value, ok := bytes.Cut(line, []byte(":")); ok && bytes.EqualFold(key, []byte(name)) {
			values = append(values, string(value))
		}
	}
	return values
}

// forParameter is the value of "for" in an element of Forwarded; "" unless there is
// exactly one.
func forParameter(element string) (value string) {
	found := false
	for pair := range strings.SplitSeq(element, ";") {
		if name, v, _ := strings.Cut(strings.TrimSpace(pair), "="); strings.EqualFold(name, "for") {
			if found {
				return ""
			}
			value, found = strings.Trim(v, `"`), true
		}
	}
	return value
}

// parseHop reads an IP address with or without brackets and a port.
func parseHop(text string) (netip.Addr, bool) {
	if inner, ok := strings.CutPrefix(text, "["); ok {
		text, _, _ = strings.Cut(inner, "]")
	} else if strings.Count(text, ":") == 1 {
		text, _, _ = strings.Cut(text, ":")
	}
	a, err := netip.ParseAddr(text)
	return a.Unmap().WithZone(""), err == nil
}

// Proxied reports whether a request head has a header that proxies add.
func Proxied(head []byte) bool {
	for line := range bytes.Lines(head) {
		key, _, _ := bytes.Cut(line, []byte(":"))
		for _, name := range localuser.ProxyHeaders() {
			if len(key) == len(name) && bytes.EqualFold(key, []byte(name)) {
				return true
			}
		}
	}
	return false
}
