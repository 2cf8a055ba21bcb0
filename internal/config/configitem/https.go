package configitem

import (
	"maps"
	"slices"
	"strings"
)

// LoopbackClients is pushd's default listener. The watchdog and local tools can use it without TLS.
const LoopbackClients = "127.0.0.1:7400"

// AddHTTPS makes settings serve clients and back ends on port 443. local has the values of pushd.toml.
func (v Values) AddHTTPS(local Values) {
	inForce := Values{}
	maps.Copy(inForce, local)
	maps.Copy(inForce, v)
	secure := inForce.List("listen_tls")
	if !slices.ContainsFunc(slices.Concat(secure, inForce.List("listen_proxy_tls")), func(a string) bool { return strings.HasSuffix(a, ":443") }) {
		v["listen_tls"] = append(secure, ":443")
	}
	v["api.on_client_port"] = true
}

// ClosePlainHTTP makes settings accept plain HTTP only on loopback.
func (v Values) ClosePlainHTTP() { v["listen"] = []string{LoopbackClients} }

// HasTLS reports whether settings have a TLS listener.
func (v Values) HasTLS() bool { return len(v.List("listen_tls"))+len(v.List("listen_proxy_tls")) > 0 }

// RemoveHTTPS undoes AddHTTPS and ClosePlainHTTP. Without TLS, back ends lose the client port, where
// their tokens would no longer be encrypted.
func (v Values) RemoveHTTPS() {
	others := slices.DeleteFunc(v.List("listen_tls"), func(address string) bool { return address == ":443" })
	delete(v, "listen_tls")
	if len(others) > 0 {
		v["listen_tls"] = others
	}
	if v.HasTLS() {
		return
	}
	delete(v, "api.on_client_port")
	if slices.Equal(v.List("listen"), []string{LoopbackClients}) {
		v["listen"] = []string{":7400"}
	}
}
