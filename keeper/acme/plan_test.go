package acme

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

const (
	longCA  = "https://long.test/dir"  // its certificates last 90 days
	shortCA = "https://short.test/dir" // 6 days
)

// fakeCA issues self-signed certificates whose subject is the directory.
type fakeCA struct {
	f       *fakeFleet
	orders  int
	failing map[string]error
	during  func() // runs while the nodes have the challenge
}

func newFakeCA(f *fakeFleet) *fakeCA {
	ca := &fakeCA{f: f, failing: map[string]error{}}
	f.m.ca = ca
	return ca
}

func (ca *fakeCA) issue(directory string, names ...string) tls.Certificate {
	life := map[string]time.Duration{longCA: 90 * day, shortCA: 6 * day}[directory]
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{SerialNumber: new(big.Int).SetBytes(public[:8]), Subject: pkix.Name{CommonName: directory},
		DNSNames: names, NotBefore: ca.f.now(), NotAfter: ca.f.now().Add(life)}
	der, err := x509.CreateCertificate(nil, template, template, public, key)
	if err != nil {
		ca.f.t.Fatal(err)
	}
	leaf, _ := x509.ParseCertificate(der)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// preload sets certificates without labels.
func (ca *fakeCA) preload(who string, names ...[]string) {
	var b bundle
	for _, list := range names {
		b = append(b, certificate{Certificate: ca.issue(longCA, list...)})
	}
	text, _ := b.encode()
	ca.f.set(who, Items{configitem.Certificates: text})
}

func (ca *fakeCA) check(context.Context, keeperapi.Issuer) error { return nil }

func (ca *fakeCA) consult(context.Context, keeperapi.Issuer, *x509.Certificate) (hint, error) {
	return hint{}, nil
}

func (ca *fakeCA) obtain(ctx context.Context, d configitem.Domain, _ *x509.Certificate, present func(tls.Certificate) error) (*tls.Certificate, error) {
	ca.orders++
	pair := ca.issue(d.Directory, d.Name)
	err := present(pair)
	if ca.during != nil {
		ca.during()
	}
	if err := errors.Join(err, ctx.Err(), ca.failing[d.Name]); err != nil {
		return nil, err
	}
	return &pair, nil
}

// served returns the issuer of the valid certificate that a node would show for each name.
func (f *fakeFleet) served() map[string]string {
	all := map[string]string{}
	if text := f.item(configitem.Certificates); !bytes.Equal(text, f.parsedText) {
		f.parsed, _ = tlsfile.ParseBundle(text)
		f.parsedText = text
	}
	for _, pair := range slices.Backward(f.parsed) {
		for _, name := range pair.Leaf.DNSNames {
			if !f.now().After(pair.Leaf.NotAfter) {
				all[name] = pair.Leaf.Subject.CommonName
			}
		}
	}
	return all
}

func TestCertificatesWithoutLabels(t *testing.T) {
	f := func(author string, orders int, left string, names ...[]string) {
		t.Helper()
		fleet := newFleet(t)
		ca := newFakeCA(fleet)
		ca.preload(author, names...)
		fleet.set("operator", Items{configitem.ACME: fmt.Appendf(nil, "domains = ['a.test']\ndirectory = %q", longCA)})
		fleet.after(0, "")
		err := fleet.edit(keeperapi.DomainsRequest{Remove: []string{"a.test"}, Force: true})
		fleet.settle()
		if got := strings.Join(slices.Sorted(maps.Keys(fleet.served())), " "); err != nil || ca.orders != orders || got != left {
			t.Errorf("%s, %v: %d orders, %q left, %v", author, names, ca.orders, got, err)
		}
	}
	f(Author, 0, "", []string{"a.test"})
	f(Author, 1, "old.test", []string{"old.test"})
	f("operator", 1, "", []string{"a.test"})
	f("operator", 1, "a.test own.test", []string{"a.test", "own.test"})
}

func TestFirstAndLastDomainChangeTheListeners(t *testing.T) {
	f := newFleet(t)
	newFakeCA(f)
	settings := func(want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(string(f.item(configitem.Settings))), " "); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	f.set("operator", Items{configitem.Settings: []byte(`listen = ["127.0.0.1:7400"]`)})
	f.add("a.test", keeperapi.Issuer{Directory: longCA})
	settings(`api.on_client_port = true listen = ["127.0.0.1:7400"] listen_tls = [":443"]`)
	f.add("b.test", keeperapi.Issuer{})
	f.after(0, "")
	if record := f.item(configitem.ACME); !bytes.Equal(record, fmt.Appendf(nil, "domains = [\"a.test\", \"b.test\"]\ndirectory = %q\n", longCA)) {
		t.Errorf("release 0.4.0 cannot read %s", record)
	}
	both := keeperapi.DomainsRequest{Remove: []string{"a.test", "b.test"}}
	for want, r := range map[string]keeperapi.DomainsRequest{"--force": both, "not a domain": {Remove: []string{"c.test"}}, "wildcard": {Add: []string{"*.test"}}} {
		if err := f.edit(r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", r, err)
		}
	}
	both.Force = true
	if err := f.edit(both); err != nil {
		t.Fatal(err)
	}
	settings(`listen = [":7400"]`)

	f.set("operator", Items{configitem.Settings: []byte(`listen = ["127.0.0.1:7400"]`)})
	if err := f.edit(both); err != nil {
		t.Errorf("a repeated removal: %v", err)
	}
	settings(`listen = ["127.0.0.1:7400"]`)
}

func TestScopedSettingsFollowTheDomains(t *testing.T) {
	f := newFleet(t)
	newFakeCA(f)
	scoped := func(scope keeperapi.Scope, want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(string(f.scoped[scope])), " "); got != want {
			t.Errorf("%s: got %s, want %s", scope, got, want)
		}
	}
	f.scoped["node=a"] = []byte(`presence.groups = ["a"]`)
	f.add("a.test", keeperapi.Issuer{Directory: longCA})
	scoped("node=a", `api.on_client_port = true listen_tls = [":443"] presence.groups = ["a"]`)
	f.scoped["zone=eu"] = []byte(`listen_tls = [":443"]`)
	if err := f.edit(keeperapi.DomainsRequest{Remove: []string{"a.test"}, Force: true}); err != nil {
		t.Fatal(err)
	}
	scoped("node=a", `presence.groups = ["a"]`)
	scoped("zone=eu", `listen_tls = []`)
}

func TestCertificatesAreListedWithoutARecord(t *testing.T) {
	f := newFleet(t)
	newFakeCA(f)
	f.add("a.test", keeperapi.Issuer{Directory: longCA})
	f.settle()
	f.set("operator", Items{configitem.ACME: nil})
	if s := f.after(0, ""); len(s.Domains) != 0 || len(s.Names) != 1 || s.Names[0].Directory != "" || s.Names[0].Expires == 0 {
		t.Errorf("got %+v", s)
	}
}

func TestSharedCertificateStaysWhileANameDependsOnIt(t *testing.T) {
	f := newFleet(t)
	ca := newFakeCA(f)
	ca.preload(Author, []string{"a.test", "b.test"})
	f.set("operator", Items{configitem.ACME: fmt.Appendf(nil, "domains = ['a.test', 'b.test']\ndirectory = %q", longCA)})
	f.add("b.test", keeperapi.Issuer{Directory: shortCA})
	f.step(t.Context())
	f.pass(7 * day) // b.test's own certificate expires
	if err := f.edit(keeperapi.DomainsRequest{Remove: []string{"a.test"}}); err != nil || f.served()["b.test"] != longCA {
		t.Errorf("%v, %v", f.served(), err)
	}
}
