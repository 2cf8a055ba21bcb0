package app

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/pki"
)

func TestAContextDoesNotTrustRetiredCAs(t *testing.T) {
	current, _ := pki.NewCA("fleet", time.Now())
	retired, _ := pki.NewCA("fleet", time.Now())
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, []byte(ContextCA(current.Cert, retired.Cert)), 0o600); err != nil {
		t.Fatal(err)
	}
	certs := readCAs(file)
	for _, also := range []bool{false, true} {
		secure, err := trust(file, also)
		if err != nil || len(certs) != 2 {
			t.Fatal(err, len(certs))
		}
		for i, want := range []bool{true, false} {
			if _, err := certs[i].Verify(x509.VerifyOptions{Roots: secure.RootCAs}); (err == nil) != want {
				t.Errorf("certificate %d: %v", i, err)
			}
		}
	}
}
