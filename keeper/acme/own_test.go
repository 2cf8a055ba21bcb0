package acme

import (
	"bytes"
	"crypto/tls"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

func TestOwnCertificatesChangeBesideTheManagedOnes(t *testing.T) {
	issue := func(name string) tls.Certificate {
		files := tlstest.New(t).Issue(t.TempDir(), name)
		pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
		if err != nil {
			t.Fatal(err)
		}
		return pair
	}
	text := func(all ...certificate) []byte {
		encoded, _ := bundle(all).encode()
		return encoded
	}
	managed := labelled(issue("push.example"), "https://ca.example", "push.example")
	first, second := certificate{Certificate: issue("a.example")}, certificate{Certificate: issue("b.example")}
	f := func(item, own, want []byte, wantSame bool) {
		t.Helper()
		got, same, err := WithOwnCertificates(item, own)
		if err != nil || same != wantSame || !same && !bytes.Equal(got, want) {
			t.Errorf("%d certificates, same %t, %v", len(parseBundle(got)), same, err)
		}
	}
	f(text(managed, first), text(first), nil, true)
	f(text(managed), nil, nil, true)
	f(text(first, managed), text(second), text(second, managed), false)
	f(text(first, managed), nil, text(managed), false)
	f(text(first), nil, nil, false)
}
