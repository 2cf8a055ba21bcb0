package configitem

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestSettingsAndACMEAreChecked(t *testing.T) {
	f := func(item, text, refusal string) {
		t.Helper()
		_, err := Check(item, []byte(text))
		if (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
			t.Errorf("%s: %v, want %q", text, err, refusal)
		}
	}
	f(Settings, "listen = []\n[cors]\nallow_origins = ['*']", "")
	f(Settings, "auth.mode = 'none'", "cannot be set for the whole fleet")
	f(Settings, "[[listen]]", "wrong type")
	const directory = "directory = 'https://ca.test/dir'\n"
	f(ACME, directory+"domains = ['a.test']", "")
	f(ACME, directory+"domains = ['bücher.test']", "write it as xn--bcher-kva.test")
	f(ACME, directory+"domains = ['*.a.test']", "wildcard")
	f(ACME, directory+"domains = ['10.0.0.1']", "DNS name")
	f(ACME, directory+"domains = ['a.test', 'a.test']", "repeated")
	f(ACME, directory, "0 domains")
	second := "domains = ['a.test']\n[[issuers]]\n" + directory
	f(ACME, directory+second+"domains = ['b.test']", "")
	f(ACME, directory+second+"domains = ['a.test']", "repeated")
	f(ACME, directory+second+"domains = ['b.test']\neab_key_id = 'id'", "give both")
	f(ACME, directory+second+"domains = ['b.test']\neab_key_id = 'id'\neab_key = 'not base64'", "not base64 of")
	f(ACME, "domains = ['a.test']", "directory is missing")
}

// FuzzSettings checks that the lines are an equivalent document, on which a merge relies.
func FuzzSettings(f *testing.F) {
	f.Add("listen = []\napi.on_client_port = true\n[presence]\ngroups = ['a\"', \"b\\n\"]")
	f.Add("domains = ['a.test']\ndirectory = 'https://ca.test'")
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = ParseACME([]byte(text))
		lines, err := describeSettings([]byte(text))
		if err != nil {
			return
		}
		again, err := describeSettings([]byte(strings.Join(Texts(lines), "\n")))
		if err != nil || !slices.Equal(lines, again) {
			t.Errorf("%v is read back as %v: %v", lines, again, err)
		}
	})
}
