package identity

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
)

func TestOnlyAKeeperOfTheFleetReplacesAHost(t *testing.T) {
	now, key := time.Now(), must(pki.NewKey())
	ca, other, public := must(pki.NewCA("a", now)), must(pki.NewCA("a", now)), must(pki.PublicKey(key))
	host := keeperapi.Applicant{Name: "gw-1", Address: "127.0.0.2", NodeKey: public, KeeperKey: public}
	serve := func(ca keeperapi.CA, part string, replaced bool) *httptest.Server {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"replaced":%t}`, replaced) }))
		s.TLS = &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair([]byte(must(pki.Issue(ca, host, part, now))), []byte(key)))}}
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		s.StartTLS()
		t.Cleanup(s.Close)
		return s
	}
	unaware := serve(ca, keeperapi.PartKeeper, false)
	f := func(survivor *httptest.Server, want error) {
		t.Helper()
		dir := Dir(t.TempDir())
		bundle := &keeperapi.Bundle{Roots: ca.Cert, Cert: must(pki.Issue(ca, host, keeperapi.PartNode, now)),
			Keepers: []string{"127.0.0.2:0", unaware.Listener.Addr().String(), survivor.Listener.Addr().String()}}
		if err := errors.Join(os.WriteFile(dir.Path(KeyFile), []byte(key), 0o600), os.WriteFile(dir.Path(TokenFile), []byte("t"), 0o600), dir.Install(bundle)); err != nil {
			t.Fatal(err)
		}
		clients := keeperClients{}
		defer clients.keepOnly(nil)
		if err := dir.checkReplaced(t.Context(), clients, false, time.Minute); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		if want == nil {
			return
		}
		survivor.Close()
		if err := dir.CheckReplaced(t.Context()); !errors.Is(err, want) {
			t.Errorf("without the survivor: got %v, want %v", err, want)
		}
	}
	f(serve(ca, keeperapi.PartKeeper, true), ErrReplaced)
	f(serve(pki.Bridge(ca, other, now), keeperapi.PartKeeper, true), ErrReplaced)
	f(serve(ca, keeperapi.PartKeeper, false), nil)
	f(serve(ca, keeperapi.PartNode, true), nil)
	f(serve(other, keeperapi.PartKeeper, true), nil)
}
