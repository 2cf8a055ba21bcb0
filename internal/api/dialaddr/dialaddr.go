// Package dialaddr tells the address of a server from the path of its socket. The client libraries import it, so
// international names are left to package hostname.
package dialaddr

import (
	"regexp"
	"strings"
)

// networkForm matches a URL, HOST:PORT with a path, and any text with slashes only at its end.
var networkForm = regexp.MustCompile(`^[A-Za-z]+://|^[^/]*:\d+/|^[^/]+/*$`)

// IsSocket reports whether an address names a Unix socket: unix:PATH, @NAME or a path.
func IsSocket(address string) bool {
	if strings.HasPrefix(address, "unix:") || strings.HasPrefix(address, "@") {
		return true
	}
	return strings.Contains(address, "/") && !networkForm.MatchString(address)
}

// Normalize puts the scheme in lower case, and removes slashes at the end. A socket stays unchanged.
func Normalize(address string) string {
	if IsSocket(address) {
		return address
	}
	if scheme, rest, ok := strings.Cut(address, "://"); ok {
		return strings.ToLower(scheme) + "://" + strings.TrimRight(rest, "/")
	}
	return strings.TrimRight(address, "/")
}
