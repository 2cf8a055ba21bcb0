package pki

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestIssueNeedsValidCA(t *testing.T) {
	now := time.Now()
	ca := must(NewCA("a", now))
	host := keeperapi.Applicant{Address: "10.0.0.1", NodeKey: must(PublicKey(ca.Key))}
	for _, offset := range []time.Duration{-2 * backdate, caLife + time.Hour} {
		if _, err := Issue(ca, host, keeperapi.PartNode, now.Add(offset)); err == nil {
			t.Errorf("issued at %v", offset)
		}
	}
}

func TestStoredChainFitsJava(t *testing.T) {
	ca := must(NewCA("a", time.Now()))
	ca.Chain = strings.Repeat(ca.Chain, 16)
	if n := len(issue(ca, keeperapi.PartNode)); n > 10 {
		t.Errorf("%d certificates", n)
	}
}

func TestIssuers(t *testing.T) {
	now := time.Now()
	root, key := must(NewCA("corp", now)), must(NewKey())
	c := &x509.Certificate{Subject: pkix.Name{CommonName: "push"}, NotAfter: now.Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	ca := must(ImportCA(must(sign(root, c, must(parseKey(key)).Public()))+root.Cert, key, now))
	if got := Issuers(Bridge(must(NewCA("retired", now)), ca, now)); got != root.Cert {
		t.Errorf("got %s, want only the root", got)
	}
}
