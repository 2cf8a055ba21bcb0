//go:build e2e

package e2e

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// TestPlainPortEndsWithACertificate follows the guide for an operator's own certificate, from another machine.
func TestPlainPortEndsWithACertificate(t *testing.T) {
	j := newJoined(t, nil)
	defer j.endSuccessors("n1")
	n, files := j.setUp("n1", "init"), tlstest.New(t).Issue(j.home, j.lan.Addr("n1"))
	j.says("n1", "nodes")
	f := func(url, want string) {
		t.Helper()
		var out []byte
		testwait.For(testlan.Patience).Every(100*time.Millisecond).Until(t, url+" responds with "+want, func() bool {
			out, _ = exec.Command("curl", "-sS", "--noproxy", "*", "--cacert", files.CA, url).CombinedOutput()
			return strings.Contains(string(out), want)
		}, func() string { return string(out) })
	}
	set := func(settings string) {
		t.Helper()
		j.do("", "config", "set", "settings", j.file(j.home+"/settings.toml", settings), "--merge")
	}
	const refused, asksClient, asksBackEnd = `"tls_required"`, `"code":"malformed"`, `"code":"token"`
	plain, secure := "http://"+n.addr, "https://"+n.tlsAddr()

	set("api.on_client_port = true")
	f(plain+"/connect", asksClient)
	f(plain+"/v1/users/ann", refused)

	j.do("", "config", "set", "certificates", files.Cert, files.Key)
	set("listen_tls = [':7443']")
	f(secure+"/connect", asksClient)
	f(secure+"/v1/users/ann", asksBackEnd)
	f(plain+"/connect", refused)
	f(plain+"/v1/users/ann", refused)
	f(plain+"/apps/1/channels", refused)
	f(plain+"/ready", "OK")
	j.do("", "check")

	j.do("", "knob", "set", "conns.allow_plain", "10.77.0.1")
	f(plain+"/connect", asksClient)
	j.do("", "knob", "unset", "conns.allow_plain")
	f(plain+"/connect", refused)
	set("proxy_trusted = ['10.77.0.1']")
	f(plain+"/connect", asksClient)
	f(plain+"/v1/users/ann", asksBackEnd)
}
