package configitem

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/internal/text/tomltext"
)

func join(t testing.TB, files ...string) (all string) {
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		all += string(text)
	}
	return all
}

func TestDescribe(t *testing.T) {
	f := func(item, content, want string) {
		t.Helper()
		lines, err := Describe(item, []byte(content))
		if got := fmt.Sprint(Texts(lines), err); !strings.Contains(got, want) || strings.Contains(got, "hunter") {
			t.Errorf("%s: got %s, want %q and no secret", item, got, want)
		}
	}
	ca := tlstest.New(t)
	a, b := ca.Issue(t.TempDir(), "a.example"), tlstest.New(t).Issue(t.TempDir(), "b.example")
	f(Certificates, join(t, a.Cert, a.Key), "a.example 127.0.0.1: ECDSA, issued by CN=CA")
	f(Certificates, join(t, a.CA, b.Key, a.Cert, b.Cert, a.Key), "a chain of 2 b.example")
	f(Certificates, join(t, a.Cert), "no private key")
	f(Certificates, join(t, a.Key), "no certificate")
	f(Certificates, join(t, a.Cert, b.Key), "private key 1 is unreadable or does not match any")
	f(Certificates, join(t, a.Cert, a.Key, b.Cert), "certificate 2 () has no private key")
	f(Certificates, join(t, a.Key, a.Cert)[:400], "truncated")
	f(ClientCA, join(t, a.CA), "CN=CA: ECDSA")
	f(ClientCA, join(t, a.CA, a.Key), "contains a private key")
	f(TokenKeys, `{"keys":[{"kty":"oct","kid":"k1","k":"hunter2"}]}`, `kid "k1": oct`)
	f(TokenKeys, `{"keys":[{"kty":"OKP","d":"hunter2"}]}`, "contains a private key")
	f(TokenKeys, `{"keys":hunter2`, "not a JSON Web Key Set")
	f(TokenKeys, "hunter2", "contains no key")
	f(TokenSecret, "hunter2", "shared secret")
	f(Webhook, `url = "https://ann:hunter2@b.example/in?key=hunter2"`+"\nsecrets = ['hunter2', 'hunter3']", "secrets = [xxxxx xxxxx] url = xxxxx")
	f(Webhook, "\nsecrets = hunter2", "line 2 is not valid TOML")
	f(Apps, "[shop]\nlater_field = 'hunter2'\n[shop.more]\nkey = 'hunter2'", "[shop] shop.later_field = xxxxx [shop.more] shop.more.key = xxxxx")
	f(Pusher, "[shop]\nkey = 'web'\nsecrets = ['hunter2']\nwebhook_headers = {key = 'hunter2'}", "shop.key = web shop.secrets = [xxxxx]")
	f(Deny, "10.0.0.9/8, 10.1.1.1 ::ffff:192.0.2.1", "[10.0.0.0/8 192.0.2.1/32]")
	f(Deny, "\ufeff10.0.0.1\r\n", "[10.0.0.1/32]")
	f(Deny, "10.0.0.1\nhunter2", "line 2 is not an address")
	f(Allow, "# nobody", "is empty")
	f(Allow, " \n", "is empty")
	f(Allow, strings.Repeat("x", keeperapi.DocumentBytesMax+1), "larger than")
	f("tls", "x", "unknown configuration item")
}

func TestDiffShowsThatASecretChanged(t *testing.T) {
	before, _ := Describe(Apps, []byte("[a]\nsecrets=['1']\n[b]\nsecrets=['1']"))
	after, _ := Describe(Apps, []byte("[a]\nsecrets=['1']\n[b]\nsecrets=['2']\n[c]"))
	if got := fmt.Sprint(Diff(before, after)); got != "[b.secrets = [xxxxx]] [b.secrets = [xxxxx] [c]]" {
		t.Error(got)
	}
}

func TestSeal(t *testing.T) {
	const passphrase = "sixteen or more bytes"
	documents := []keeperapi.Document{{ID: "doc-1", Item: TokenSecret, Content: []byte("hunter2")}}
	if _, err := Seal(documents, "short"); err == nil {
		t.Error("a short passphrase was accepted")
	}
	sealed, err := Seal(documents, passphrase)
	if err != nil || strings.Contains(string(sealed.Data), "doc-1") {
		t.Fatal(sealed, err)
	}
	if got, err := Open(sealed, passphrase); err != nil || !reflect.DeepEqual(got, documents) {
		t.Error(got, err)
	}
	if _, err := Open(sealed, passphrase+"!"); err == nil {
		t.Error("a wrong passphrase was accepted")
	}
}

func FuzzDescribe(f *testing.F) {
	files := tlstest.New(f).Issue(f.TempDir(), "a.example")
	for _, seed := range []string{join(f, files.Cert, files.CA, files.Key), `{"keys":[{"kid":"a"},null]}`, "[a]\nurl='http://a'\n[[b]]", "10.0.0.0/8;x"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		_, _ = ParseApps(content)
		for _, item := range Names() {
			lines, _ := Describe(item, content)
			again, _ := Describe(item, content)
			if removed, added := Diff(lines, again); len(removed)+len(added) > 0 {
				t.Errorf("%s differs from itself: %q, %q", item, removed, added)
			}
		}
	})
}

func TestDeepTOMLIsRefused(t *testing.T) {
	deep := []byte("a = " + strings.Repeat("{a=", 100) + "1" + strings.Repeat("}", 100))
	for _, item := range []string{Webhook, Apps, Settings} {
		if _, err := Check(item, deep); !errors.Is(err, tomltext.ErrLimit) {
			t.Errorf("%s: got %v, want the limit of depth", item, err)
		}
	}
}
