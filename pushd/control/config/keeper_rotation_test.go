package config

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
)

func TestKeeperTokenAndCAAreReadAgain(t *testing.T) {
	seen := make(chan string, 10)
	keeper := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen <- r.Header.Get("Authorization")
		w.Write([]byte("{}"))
	}))
	defer keeper.Close()
	c := &Config{}
	c.Keeper = nodeconfig.Keeper{TokenFile: filepath.Join(t.TempDir(), "token"), CA: filepath.Join(t.TempDir(), "ca")}
	write := func(token string, root []byte) {
		os.WriteFile(c.Keeper.TokenFile, []byte(token), 0o600)
		os.WriteFile(c.Keeper.CA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root}), 0o600)
	}
	public, private, _ := ed25519.GenerateKey(nil)
	other, _ := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	write("old", other)
	o, err := c.KeeperClient(os.ReadFile)
	if err != nil {
		t.Fatal(err)
	}
	o.Timeout = time.Minute
	client := keeperapi.NewClient([]string{keeper.URL}, o)
	defer client.Close()
	for _, token := range []string{"new", ""} { // an empty file leaves the last token in use
		write(token, keeper.Certificate().Raw)
		if _, err := client.Status(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := <-seen; got != "Bearer new" {
			t.Errorf("sent %q", got)
		}
	}
}
