//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

func TestExpiredCAIsReplacedOverTheSocket(t *testing.T) {
	j := newJoined(t, nil)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	n := &node{t: t, state: j.home + "/first"}
	j.do("n1", "init", "--name", "n1", "--root", n.state)

	// Give the host the files that it would have long after its CA has ended.
	var f keeperapi.Founding
	seed, past := n.identity("keeper").Path(identity.SeedFile), time.Now().AddDate(-11, 0, 0)
	check(json.Unmarshal([]byte(n.read(seed)), &f))
	ca, err := pki.NewCA("old", past)
	check(err)
	ca.Imported = true
	f.CA = ca
	text, _ := json.Marshal(f)
	check(os.WriteFile(seed, text, 0o600))
	for program, part := range map[string]string{"pushd": keeperapi.PartNode, "keeper": keeperapi.PartKeeper} {
		cert, err := pki.Issue(ca, f.Host, part, past)
		check(err)
		if n.identity(program).Install(&keeperapi.Bundle{Cert: cert, Roots: ca.Cert, Keepers: []string{"n1"}}) == nil {
			t.Error("an expired certificate was installed")
		}
		check(os.WriteFile(n.identity(program).Path(identity.CertFile), []byte(cert), 0o600))
		check(os.WriteFile(n.identity(program).Path(identity.CAFile), []byte(ca.Cert), 0o600))
	}
	n = j.bootRoot("n1", n.state)
	renewed := func(program string) bool {
		return pki.CheckTime(n.read(n.identity(program).Path(identity.CertFile)), time.Now()) == nil
	}
	socket := n.state + "/run/keeper/keeper.sock"
	j.says("CERTIFICATE", "--keeper", socket, "trust", "ca")
	t.Log(j.try("", "--keeper", socket, "rotate", "ca", "--wait", "1s")) // it cannot finish without the node
	testlan.Eventually(t, "the keeper renews", func() bool { return renewed("keeper") })
	roots := n.read(n.identity("keeper").Path(identity.CAFile))
	check(os.WriteFile(n.identity("pushd").Path(identity.CAFile), []byte(roots), 0o600))
	testlan.Eventually(t, "the node renews", func() bool { return renewed("pushd") })
}
