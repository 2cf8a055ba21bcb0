package pki

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func issue(ca keeperapi.CA, part string) []*x509.Certificate {
	key := must(PublicKey(must(NewKey())))
	return must(Parse(must(Issue(ca, keeperapi.Applicant{Name: "gw-1", Address: "10.0.0.1", NodeKey: key, KeeperKey: key}, part, time.Now()))))
}

func TestPinned(t *testing.T) {
	ours, other := must(NewCA("a", time.Now())), must(NewCA("b", time.Now()))
	root := must(Parse(ours.Cert))[0]
	f := func(name string, chain []*x509.Certificate, want bool) {
		t.Helper()
		if err := Pinned(Pin(root)).VerifyConnection(tls.ConnectionState{PeerCertificates: chain}); (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
	f("our keeper", issue(ours, keeperapi.PartKeeper), true)
	f("our node", issue(ours, keeperapi.PartNode), false)
	f("another fleet", issue(other, keeperapi.PartKeeper), false)
	f("another fleet that shows our CA", append(issue(other, keeperapi.PartKeeper), root), false)
}

func TestBridge(t *testing.T) {
	now := time.Now()
	all := []keeperapi.CA{must(NewCA("a", now))}
	for range chainMax + 2 {
		all = append(all, Bridge(all[len(all)-1], must(NewCA("a", now)), now))
	}
	last := all[len(all)-1]
	for back := range chainMax {
		if err := verifies(last, all[len(all)-1-back].Cert, now); err != nil {
			t.Errorf("with the CA of %d rotations ago: %v", back, err)
		}
	}
	if verifies(all[len(all)-2], last.Cert, now) == nil {
		t.Error("the retired CA is accepted with the new root")
	}
	if n := len(must(Parse(last.Chain))); n != chainMax {
		t.Errorf("the chain has %d certificates", n)
	}
}

func TestImportCA(t *testing.T) {
	now := time.Now()
	root, key := must(NewCA("corp", now)), must(NewKey())
	f := func(edit func(*x509.Certificate), key2, says string) keeperapi.CA {
		t.Helper()
		c := &x509.Certificate{Subject: pkix.Name{CommonName: "push"}, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(time.Hour),
			IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
		edit(c)
		ca, err := ImportCA(must(sign(root, c, must(parseKey(key)).Public()))+root.Cert, key2, now)
		if (err == nil) != (says == "") || err != nil && !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want %q", err, says)
		}
		return ca
	}
	f(func(c *x509.Certificate) { c.IsCA = false }, key, "not a CA")
	f(func(c *x509.Certificate) { c.NotAfter = now.Add(-time.Minute) }, key, "expired")
	f(func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"example.com"} }, key, "cannot issue")
	f(func(*x509.Certificate) {}, must(NewKey()), "key")
	ca := f(func(c *x509.Certificate) { c.MaxPathLenZero = true }, key, "")
	if err := verifies(ca, root.Cert, now); err != nil {
		t.Errorf("with the root above the imported CA: %v", err)
	}
	if issue(ca, keeperapi.PartNode)[0].NotAfter.After(now.Add(time.Hour)) {
		t.Error("a certificate outlives its CA")
	}
	if Bridge(ca, must(NewCA("a", now)), now).Bridged {
		t.Error("a CA that may sign no other CA has bridged one")
	}
}

func TestCheckAddress(t *testing.T) {
	for address, want := range map[string]bool{"10.0.0.1": true, "fd00::1": true, "gw-1.example": true, "gw1": true,
		"": false, "127.0.0.1": false, "localhost": false, "0.0.0.0": false, "::ffff:10.0.0.1": false, "FD00::1": false, "010.0.0.1": false,
		"*.example": false, "GW.example": false, "gw.example.": false, "gw:7410": false, "a/b": false, KeeperName: false} {
		if err := CheckAddress(address); (err == nil) != want {
			t.Errorf("%q: %v", address, err)
		}
	}
}
