package identity

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// TestRenewal follows a certificate past the middle of its life, first while the keepers fail.
func TestRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		dir, key, ca := Dir(t.TempDir()), must(pki.NewKey()), must(pki.NewCA("a", time.Now().Add(-50*day)))
		host := keeperapi.Applicant{Name: "gw-1", Address: "10.0.0.1", NodeKey: must(pki.PublicKey(key))}
		bundle := func(at time.Time) *keeperapi.Bundle {
			return &keeperapi.Bundle{Revision: 1, Roots: ca.Cert, Keepers: []string{"self"}, Cert: must(pki.Issue(ca, host, keeperapi.PartNode, at))}
		}
		if err := errors.Join(os.WriteFile(dir.Path(KeyFile), []byte(key), 0o600), os.WriteFile(dir.Path(TokenFile), []byte("t"), 0o600),
			dir.Install(bundle(time.Now().Add(-45*day+time.Hour)))); err != nil { // due in half an hour
			t.Fatal(err)
		}
		var fault atomic.Value
		fault.Store("down")
		r := must(NewRenewer(Config{Dir: dir, Part: keeperapi.PartNode, Self: "self", Log: slog.New(slog.DiscardHandler), Announced: func() uint64 { return 1 },
			Local: func(_ context.Context, r *keeperapi.RenewRequest) (*keeperapi.Bundle, error) {
				switch {
				case fault.Load() == "down":
					return nil, errors.New("no keeper")
				case !r.Due:
					return &keeperapi.Bundle{Revision: 1}, nil
				case fault.Load() == "garbage":
					return &keeperapi.Bundle{Revision: 1, Cert: ca.Cert, Roots: ca.Cert, Keepers: []string{"self"}}, nil
				}
				return bundle(time.Now()), nil
			}}))
		files := must(tlsfile.Open(tlsfile.Files{Cert: dir.Path(CertFile), Key: dir.Path(KeyFile)}, slog.New(slog.DiscardHandler)))
		go r.Run(t.Context())
		f := func(after time.Duration, daysLeft int, says string) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			c := r.Describe(files.Describe(""))
			if left := time.Until(c.Expires).Round(day); left != time.Duration(daysLeft)*day || !strings.Contains(c.Failing, says) || says == "" && c.Failing != "" {
				t.Errorf("%s are left, and it fails with %q", left, c.Failing)
			}
		}
		f(29*time.Minute, 45, "")
		f(2*time.Minute, 45, "renewal is failing: no keeper")
		fault.Store("garbage")
		f(time.Minute, 45, "the new certificate")
		fault.Store("")
		f(time.Minute, 90, "")
	})
}
