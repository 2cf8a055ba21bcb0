package settings

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

func TestPairAsWindowsSavesIt(t *testing.T) {
	files := tlstest.New(t).Issue(t.TempDir(), "a.test")
	cert, certErr := os.ReadFile(files.Cert)
	key, keyErr := os.ReadFile(files.Key)
	if err := errors.Join(certErr, keyErr); err != nil {
		t.Fatal(err)
	}
	pair := map[string][]byte{"cert": cert, "key": key}
	for file, clean := range pair {
		for name, saved := range tlstest.AsWindowsSaves(clean) {
			got := ""
			add := func(setting, format string, args ...any) { got = setting + ": " + fmt.Sprintf(format, args...) }
			CheckPair(add, "tls.cert", "cert", "key", func(path string) ([]byte, error) {
				if path == file {
					return saved.Content, nil
				}
				return pair[path], nil
			})
			if (got == "") != (saved.Cause == "") || got != "" && !strings.HasPrefix(got, "tls."+file) || !strings.Contains(got, saved.Cause) {
				t.Errorf("%s in %s: got %q, want %q", file, name, got, saved.Cause)
			}
		}
	}
}
