package acme

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/configitem"
	"github.com/pushfleet/pushfleet/internal/testsupport/testacme"
	"github.com/pushfleet/pushfleet/internal/tlsfile"
)

// fakeFleet holds the items, and answers challenges as a node does.
type fakeFleet struct {
	items  sync.Map
	frozen bool // the item "certificates"
}

func (f *fakeFleet) item(name string) []byte {
	value, _ := f.items.Load(name)
	content, _ := value.([]byte)
	return content
}

func (f *fakeFleet) set(_ context.Context, items map[string][]byte) error {
	if f.frozen && items[configitem.Certificates] != nil {
		return errors.New("frozen")
	}
	for name, content := range items {
		f.items.Store(name, content)
	}
	return nil
}

func (f *fakeFleet) listen(t *testing.T) (port int) {
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		pairs, err := tlsfile.ParseBundle(f.item(configitem.ACMEChallenge))
		return &tls.Config{Certificates: pairs, NextProtos: []string{"acme-tls/1"}}, err
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() { _ = http.Serve(l, http.NotFoundHandler()) }() // ends with the listener
	return l.Addr().(*net.TCPAddr).Port
}

func TestRenewal(t *testing.T) {
	fleet, now := &fakeFleet{}, time.Now()
	pebble := testacme.Start(t, "127.0.0.1", fleet.listen(t))
	roots, _ := os.ReadFile(pebble.CAFile)
	want := func(domain string) {
		fleet.items.Store(configitem.ACME, fmt.Appendf(nil, "domains = [%q]\ndirectory = %q\nca = %q", domain, pebble.Directory, roots))
	}
	m := New(Config{Item: fleet.item, SetItems: fleet.set, KeyFile: t.TempDir() + "/key", Now: func() time.Time { return now }, Log: slog.New(slog.DiscardHandler)})
	f := func(later time.Duration, due bool, failure string, certificates int) {
		t.Helper()
		now = now.Add(later)
		wanted := m.begin()
		if wanted != nil {
			m.finish(wanted, m.order(t.Context(), wanted), false)
		}
		pairs, _ := tlsfile.ParseBundle(fleet.item(configitem.Certificates))
		if s := m.Status(); (wanted != nil) != due || s.Error != failure || len(pairs) != certificates || fleet.item(configitem.ACMEChallenge) != nil {
			t.Fatalf("ordered %v, %d certificates, status %+v", wanted != nil, len(pairs), s)
		}
	}
	if m.Status() != nil || m.begin() != nil || m.Renew() == nil {
		t.Fatal("a fleet without a domain has a status or an order")
	}
	const day, frozen = 24 * time.Hour, "set the item certificates: frozen"
	want(testacme.Domain)
	f(0, true, "", 1)
	first := m.Status().Serial
	f(59*day, false, "", 1)
	fleet.frozen = true
	f(2*day, true, frozen, 1)
	f(time.Minute, false, frozen, 1)
	fleet.frozen = false
	f(retryMax, true, "", 1)
	if m.Status().Serial == first || pebble.Issued.Load() != 2 {
		t.Errorf("after %d orders, the serial has gone from %s to %s", pebble.Issued.Load(), first, m.Status().Serial)
	}
	f(time.Minute, false, "", 1) // by this clock, the new certificate is due already
	want("other.test")
	f(0, true, "", 2)
}
