package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestRenew(t *testing.T) {
	start, key := time.Now(), must(pki.NewKey())
	ca := must(pki.NewCA("chart", start))
	var cert atomic.Value // valid for 90 days
	cert.Store([]byte(must(pki.Issue(ca, keeperapi.Applicant{Address: "keeper.push.svc", KeeperKey: must(pki.PublicKey(key))}, keeperapi.PartKeeper, start))))
	r := renewer{ca: t.TempDir(), log: slog.New(slog.DiscardHandler)}
	r.cluster = serveCluster(t, func(w http.ResponseWriter, r *http.Request) {
		var s secret
		if r.URL.Path != "/api/v1/namespaces/push/secrets/tls" {
			w.WriteHeader(http.StatusForbidden)
		} else if r.Method == http.MethodPatch && json.NewDecoder(r.Body).Decode(&s) == nil && s.Metadata.ResourceVersion == "7" {
			cert.Store(s.Data["tls.crt"])
		}
		s.Metadata.ResourceVersion, s.Data = "7", map[string][]byte{"tls.crt": cert.Load().([]byte)}
		_ = json.NewEncoder(w).Encode(s)
	})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca.Cert))
	const day = 24 * time.Hour
	f := func(today, expires time.Duration, says string) {
		t.Helper()
		now := start.Add(today * day)
		err := r.renew(t.Context(), "tls", now)
		if (err == nil) != (says == "") || err != nil && !strings.Contains(err.Error(), says) {
			t.Errorf("day %d: %v, want %q", today, err, says)
		}
		leaf := must(tls.X509KeyPair(cert.Load().([]byte), []byte(key))).Leaf
		_, err = leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "keeper.push.svc", CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		if got := leaf.NotAfter.Sub(start).Round(day) / day; got != expires || err != nil {
			t.Errorf("day %d: expires on day %d, %v", today, got, err)
		}
	}
	mount := func(ca keeperapi.CA) {
		write(t, r.ca, "tls.crt", ca.Cert)
		write(t, r.ca, "tls.key", ca.Key)
	}
	f(61, 90, "key is missing")
	mount(must(pki.NewCA("other", start)))
	f(61, 90, "another CA")
	mount(ca)
	f(59, 90, "")
	f(61, 151, "")
	f(62, 151, "")
	f(500, 590, "") // after the expiry
	f(63, 153, "")  // after a wrong clock
}
