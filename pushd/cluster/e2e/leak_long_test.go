//go:build e2e && long

package e2e

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// login opens a stream, and returns nil if the node does not answer. The test closes the response.
func (n *node) login(token string) *http.Response {
	r, err := (&http.Client{Timeout: 10 * testlan.Patience}).Get("http://" + n.addr + "/connect?token=" + token)
	if err != nil {
		return nil
	}
	n.t.Cleanup(func() { r.Body.Close() })
	return r
}

func (n *node) answersLogin(token string, status int) {
	n.t.Helper()
	var r *http.Response
	testlan.Eventually(n.t, n.id+" answers a login", func() bool { r = n.login(token); return r != nil })
	if r.StatusCode != status {
		n.t.Errorf("%s answers a login with %s; want %d", n.id, r.Status, status)
	}
}

// TestStepsForALeakEndEveryStolenToken follows "End the leak of a gateway token" in docs/guides/rotation.md.
func TestStepsForALeakEndEveryStolenToken(t *testing.T) {
	j, leaked, _ := startWithGateways(t)
	stolen := j.do("", "token", "--sub", "alice", "--key", j.home+"/pushctl/fleet/client-tokens.key")
	session := j.nodes[1].login(stolen)
	if session == nil || session.StatusCode != http.StatusOK {
		t.Fatalf("the first login gives %v", session)
	}

	j.do("", "invite", "revoke", leaked, "--remove")
	admin := *j
	admin.config = "admin"
	admin.do("", "join", j.do("", "invite", "--operator", "admin"))
	admin.do("", "keeper", "tokens", "remove", "init@n1")
	keys := exec.CommandContext(t.Context(), "sh", "-ec",
		"openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -out new.key; openssl pkey -in new.key -pubout -out new.pub")
	keys.Dir = j.home
	if out, err := keys.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	admin.do("", "config", "set", "token_keys", j.home+"/new.pub")
	admin.do("", "restart", "--all", "--soak", "0s")
	template := admin.do("", "invite", "--gateway")

	if frames, err := io.ReadAll(session.Body); err != nil || !strings.Contains(string(frames), `"close"`) {
		t.Errorf("the session of the stolen token is not closed: %v\n%s", err, frames)
	}
	j.refused("the token is unknown", "", "keeper", "tokens")
	j.lan.Host("g1")
	root := testlan.ShortDir(t)
	j.refused("was revoked", "g1", "join", leaked, "--root", t.TempDir())

	// A new gateway must not fall back to the old key. It admits nobody until it has copied the fleet's revocations.
	j.do("g1", "join", template, "--root", root)
	if _, err := os.Stat(root + "/etc/pushd/client-token-keys"); err == nil {
		t.Error("the new gateway has the replaced key")
	}
	for _, member := range j.nodes {
		j.lan.Cut("g1", member.id)
	}
	gateway := j.bootRoot("g1", root)
	gateway.answersLogin(stolen, http.StatusServiceUnavailable)
	for _, member := range j.nodes {
		j.lan.Join("g1", member.id)
	}
	admin.isHealthy(4)
	fresh := admin.do("", "token", "--sub", "alice", "--key", j.home+"/new.key")
	for _, n := range append(j.nodes, gateway) {
		n.answersLogin(stolen, http.StatusUnauthorized)
		n.answersLogin(fresh, http.StatusOK)
	}
	admin.refused("has no file for it", "", "config", "unset", "token_keys")
}
