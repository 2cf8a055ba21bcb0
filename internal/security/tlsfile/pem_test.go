package tlsfile_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// chain returns a root, an intermediate, a leaf and the leaf's key as PEM.
func chain(t testing.TB) (root, middle, leaf, key string) {
	var texts []string
	var issuer *x509.Certificate
	var issuerKey ed25519.PrivateKey
	for _, name := range []string{"root", "middle", "leaf"} {
		public, private, _ := ed25519.GenerateKey(nil)
		c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}}
		if issuer == nil {
			issuer, issuerKey = c, private
		}
		der, err := x509.CreateCertificate(rand.Reader, c, issuer, public, issuerKey)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
		issuer, issuerKey = c, private
	}
	der, err := x509.MarshalPKCS8PrivateKey(issuerKey)
	if err != nil {
		t.Fatal(err)
	}
	return texts[0], texts[1], texts[2], string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func TestFilesAsPeopleBringThem(t *testing.T) {
	root, middle, leaf, key := chain(t)
	files := tlsfile.Files{Cert: filepath.Join(t.TempDir(), "cert"), Key: filepath.Join(t.TempDir(), "key")}
	f := func(cert, key, want string) {
		t.Helper()
		for path, text := range map[string]string{files.Cert: cert, files.Key: key} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		s, err := tlsfile.Open(files, slog.New(slog.DiscardHandler))
		got := "chain:"
		if err != nil {
			got = err.Error()
		} else {
			certs, _ := s.Current()
			for _, der := range certs[0].Certificate {
				c, _ := x509.ParseCertificate(der)
				got += " " + c.Subject.CommonName
			}
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	const bom = "\ufeff"
	f(root+middle+leaf, key, "chain: leaf middle root")
	f(leaf+root+middle, key, "chain: leaf middle root")
	f(bom+leaf+bom+middle, bom+key, "chain: leaf middle")
	f(strings.TrimSpace(leaf)+middle, key, "chain: leaf middle")
	f(strings.ReplaceAll(leaf+middle, "\n", "\r\n"), key, "chain: leaf middle")
	f(key+leaf+middle, key+leaf+middle, "chain: leaf middle")
	f(leaf+middle[:100], key, "corrupt or truncated")
	f(leaf, strings.ReplaceAll(key, "PRIVATE", "ENCRYPTED PRIVATE"), "passphrase")
	f(leaf, strings.Replace(key, "\n", "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n", 1), "passphrase")
	f("\xff\xfe-\x00-", key, "truncated")
	f("\xfe\xff\x00"+strings.Join(strings.Split(leaf, ""), "\x00"), strings.ReplaceAll(key, "\n", "\r"), "chain: leaf")
	f(root+middle, key, "does not match")
	if _, err := tlsfile.Roots("ca", []byte(bom+root)); err != nil {
		t.Error(err)
	}
}

func FuzzParsePair(f *testing.F) {
	_, middle, leaf, key := chain(f)
	f.Add([]byte(middle+leaf), []byte(key))
	f.Fuzz(func(t *testing.T, cert, key []byte) {
		if pair, err := tlsfile.ParsePair(tlsfile.Pair{}, cert, key); err == nil && (len(pair.Certificate) == 0 || pair.PrivateKey == nil) {
			t.Error("accepted without a certificate or a key")
		}
	})
}

// A file can become usable while its size, time and inode stay, as by chown.
func TestRefusedFilesAreTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := tlstest.New(t).Issue(t.TempDir(), "push.test")
		s, err := tlsfile.Open(files, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		good, err := os.ReadFile(files.Key)
		if err != nil {
			t.Fatal(err)
		}
		f := func(content []byte, usable bool) {
			t.Helper()
			if err := os.WriteFile(files.Key, content, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Chtimes(files.Key, time.Unix(1, 0), time.Unix(1, 0)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			if s.Current(); (s.Failing() == nil) != usable {
				t.Errorf("failing: %v, want usable %t", s.Failing(), usable)
			}
		}
		f(make([]byte, len(good)), false)
		f(good, true)
	})
}

func TestMissingIntermediate(t *testing.T) {
	_, middle, leaf, key := chain(t)
	parse := func(text string) []tls.Certificate {
		pair, err := tls.X509KeyPair([]byte(text), []byte(key))
		if err != nil {
			t.Fatal(err)
		}
		return []tls.Certificate{pair}
	}
	f := func(inUse, next []tls.Certificate, refused bool) {
		t.Helper()
		if err := tlsfile.CheckIntermediates(inUse, next); (err != nil) != refused {
			t.Errorf("got %v", err)
		}
	}
	full, alone := parse(leaf+middle), parse(leaf)
	f(full, alone, true)
	f(full, full, false)
	f(alone, alone, false)
	alone[0].Leaf.Extensions = []pkix.Extension{{Id: []int{1, 3, 6, 1, 4, 1, 11129, 2, 4, 2}}}
	f(nil, alone, true)
}

func TestCAAsWindowsSavesIt(t *testing.T) {
	root, _, _, _ := chain(t)
	for name, saved := range tlstest.AsWindowsSaves([]byte(root)) {
		_, err := tlsfile.Roots("ca.pem", saved.Content)
		if (err == nil) != (saved.Cause == "") || err != nil && !strings.Contains(err.Error(), saved.Cause) {
			t.Errorf("%s: got %v, want %q", name, err, saved.Cause)
		}
	}
}
