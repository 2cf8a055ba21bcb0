package distributed

import (
	"crypto/tls"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
)

// bench is a node's items, with its files in memory.
type bench struct {
	*Items
	t     *testing.T
	files map[string]string
	log   strings.Builder
	ids   int
}

func newBench(t *testing.T, names Files, files map[string]string) *bench {
	b := &bench{t: t, files: files}
	b.Items = New(Config{Registry: knob.NewRegistry(), Dir: t.TempDir(), TLSHosts: []string{"push.example"}, Files: names, Log: slog.New(slog.NewTextHandler(&b.log, nil)),
		CheckApps: func([]string) error { return nil },
		ReadFile: func(path string) ([]byte, error) {
			text, ok := b.files[path]
			if !ok {
				return nil, fs.ErrNotExist
			}
			return []byte(text), nil
		}})
	if err := b.Open(); err != nil {
		t.Fatal(err)
	}
	b.MarkServing()
	return b
}

// offer returns the change that sets an item, or unsets it if content is empty.
func (b *bench) offer(item, content string) map[string]string {
	id := knob.NoDocument
	if content != "" {
		b.ids++
		id = fmt.Sprint(keeperapi.DocumentPrefix, b.ids)
		b.Offer(keeperapi.Document{ID: id, Item: item, Content: []byte(content)})
	}
	return map[string]string{keeperapi.ConfigPrefix + item: id}
}

func (b *bench) set(item, content string) {
	b.t.Helper()
	if _, err := b.c.Registry.SetMany(b.offer(item, content), "test", ""); err != nil {
		b.t.Fatal(err)
	}
}

// issue returns a certificate with its key.
func issue(t *testing.T, ca *tlstest.Authority, name string, ago time.Duration) string {
	ca.Ago = ago
	files := ca.Issue(t.TempDir(), name)
	cert, _ := os.ReadFile(files.Cert)
	key, _ := os.ReadFile(files.Key)
	return string(cert) + string(key)
}

func TestFileAndItemPassTheSameChecks(t *testing.T) {
	ca := tlstest.New(t)
	b := newBench(t, Files{Pairs: []tlsfile.Pair{{Cert: "pem", Key: "pem"}}}, map[string]string{"pem": issue(t, ca, "push.example", 0)})
	var served []tls.Certificate
	b.Certificates.Use(func(certs []tls.Certificate) { served = certs })
	f := func(content, cause string) {
		t.Helper()
		before := served[0].Leaf
		asItem := b.Preflight(b.offer("certificates", content), time.Now())
		b.files["pem"] = content
		b.ReloadTLS()
		asFile := b.Certificates.Failing()
		if kept := served[0].Leaf == before; kept != (cause != "") || kept != (asItem != nil) || !strings.Contains(fmt.Sprint(asItem), cause) || !strings.Contains(fmt.Sprint(asFile), cause) {
			t.Errorf("want %q: kept the old certificate: %v; as an item: %v; as a file: %v", cause, kept, asItem, asFile)
		}
	}
	f(issue(t, ca, "push.example", 2*time.Hour), "expired at")
	f(issue(t, ca, "push.example", -2*time.Hour), "not valid before")
	f(issue(t, ca, "other.example", 0), "no certificate is valid for push.example")
	f("half a", "contains no certificate")
	f(issue(t, ca, "push.example", 0), "")

	b.set("certificates", issue(t, ca, "*.example", 0))
	b.files["pem"] = "damaged"
	b.ReloadTLS()
	if served[0].Leaf.DNSNames[0] != "*.example" || b.Certificates.Failing() != nil {
		t.Errorf("the file matters although the item is set: %v, %v", served[0].Leaf.DNSNames, b.Certificates.Failing())
	}
	b.set("certificates", "")
	if served[0].Leaf.DNSNames[0] != "push.example" || b.Certificates.Failing() == nil {
		t.Errorf("after an unset: %v, %v", served[0].Leaf.DNSNames, b.Certificates.Failing())
	}
}

func TestBadFileKeepsTheKeys(t *testing.T) {
	set := func(kid string) string {
		return `{"keys":[{"kty":"oct","kid":"` + kid + `","k":"` + strings.Repeat("A", 44) + `"}]}`
	}
	b := newBench(t, Files{KeySet: "set"}, map[string]string{"set": set("a")})
	var keys []auth.Key
	b.TokenKeys.Use(func(k []auth.Key) { keys = k })
	f := func(content, kid string, failing int, said string) {
		t.Helper()
		b.files["set"] = content
		b.log.Reset()
		for range 3 {
			b.ReloadKeys()
		}
		if problems := b.TokenKeys.Failing(); len(problems) != failing || keys[0].ID() != kid {
			t.Errorf("%q: key %q, %q failing", content, keys[0].ID(), problems)
		}
		if n := strings.Count(b.log.String(), "\n"); n != min(len(said), 1) || !strings.Contains(b.log.String(), said) {
			t.Errorf("%q: want %q once, got %s", content, said, &b.log)
		}
	}
	f(set("a"), "a", 0, "")
	f("half a", "a", 1, "keeping the version in use")
	f("", "a", 1, "is empty")
	f(set("a"), "a", 0, "reloaded")
	f(set("b"), "b", 0, "reloaded")
}

func TestAmbiguousSecretStaysButIsNotNewlyLoaded(t *testing.T) {
	wrapped := strings.Repeat("x+", 32) + "\n" + strings.Repeat("y+", 32)
	b := newBench(t, Files{Secret: "secret"}, map[string]string{"secret": wrapped})
	before := b.TokenSecret.Get()[0]
	b.files["secret"] = strings.ToUpper(wrapped)
	b.ReloadKeys()
	if failing := fmt.Sprint(b.TokenSecret.Failing()); !strings.Contains(failing, "several secrets") || !b.TokenSecret.Get()[0].Accepts(before) {
		t.Errorf("the problems are %s", failing)
	}
	for _, stored := range []string{wrapped, "the first line of a secret\nand its second line"} { // as release 0.3.0 may have
		b.set("token_secret", stored)
		if want, err := auth.SecretKeys([]byte(stored)); err != nil || !b.TokenSecret.Get()[0].Accepts(want[0]) {
			t.Errorf("%q is not the secret: %v", stored, err)
		}
	}
}

func TestPusherFileChangesLikeItsItem(t *testing.T) {
	app := func(name string) string { return fmt.Sprintf("[%s]\nid = %[1]q\nkey = %[1]q\nsecrets = ['s']\n", name) }
	b := newBench(t, Files{Pusher: "apps", Apps: []string{"chat", "shop"}}, map[string]string{"apps": app("shop")})
	f := func(content, want string) {
		t.Helper()
		b.files["apps"] = content
		b.Pusher.Reload()
		if got := strings.Join(pusherNames(b.Pusher.Get()), " "); got != want {
			t.Errorf("%s: got %q, want %q", content, got, want)
		}
	}
	f(app("shop")+app("chat"), "chat shop")
	f(app("undeclared"), "chat shop")
	f("", "chat shop")
	f(app("chat"), "chat")
	b.set("pusher", app("news"))
	f(app("shop"), "news")
}
