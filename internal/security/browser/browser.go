// Package browser keeps web pages away from HTTP APIs that are for programs. A
// browser near the API would ask it whatever a page tells it to: by a request to
// another origin, or by a name of the page's own that suddenly means 127.0.0.1
// (DNS rebinding).
package browser

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Why a request is refused.
const (
	CodeOrigin = "cross_origin"
	CodeHost   = "host"
)

// Any as a host allows every name, where callers must have more than a way there.
const Any = "*"

// Keep returns next for programs only. Requests are served that name the API by
// an IP address, by one of hosts, or by a name that no page's owner can have.
// refuse answers the others.
func Keep(next http.Handler, hosts []string, refuse func(w http.ResponseWriter, code, message string)) http.Handler {
	pages := http.NewCrossOriginProtection()
	pages.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, CodeOrigin, "requests from web pages are not allowed: call this API from a server")
	}))
	inner := pages.Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !Known(r.Host, hosts) {
			refuse(w, CodeHost, "the name in the Host header is not allowed, to prevent DNS rebinding: use the IP address, or allow the name with --host")
			return
		}
		inner.ServeHTTP(w, r)
	})
}

// private are domains that nobody can register.
var private = []string{".localhost", ".local", ".internal", ".home.arpa", ".test"}

// Known tells whether the owner of a page could not have pointed this name here: it
// is an address, one of hosts, or a name that nobody can register.
func Known(host string, hosts []string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil || !strings.Contains(host, ".") {
		return true // no name, or one of this network
	}
	return slices.ContainsFunc(private, func(end string) bool { return strings.HasSuffix(host, end) }) ||
		slices.ContainsFunc(hosts, func(h string) bool { return h == Any || strings.EqualFold(h, host) })
}
