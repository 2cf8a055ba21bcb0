package acme

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testacme"
)

const day = 24 * time.Hour

// fakeFleet holds the items, answers challenges as a node does, and has a clock that the test moves.
type fakeFleet struct {
	t *testing.T
	m *Manager
	// through passes a change through the checks of nodes, and calls record to commit it. It may be nil.
	through func(items Items, record func() error) error

	mu      sync.Mutex
	items   Items
	scoped  Versions // of the settings
	earlier [][]byte // records
	author  string   // of the certificates
	frozen  bool     // the item "certificates"
	clock   time.Time

	parsed     []tls.Certificate // by served
	parsedText []byte
}

func newFleet(t *testing.T) *fakeFleet {
	f := &fakeFleet{t: t, items: Items{}, scoped: Versions{}, clock: time.Now()}
	f.elect()
	return f
}

// elect replaces the leader with a keeper that has its own account key.
func (f *fakeFleet) elect() {
	f.m = New(Config{Item: f.item, ChangedBy: func(string) string { return f.author }, Revision: func() uint64 { return 0 },
		Scoped: func(string) Versions { return f.scoped }, Earlier: func(string) [][]byte { return f.earlier },
		SetItems: func(_ context.Context, items Items, _ uint64) error { return f.set(Author, items) },
		KeyFile:  f.t.TempDir() + "/key", Now: f.now, Log: slog.New(slog.DiscardHandler)})
}

func (f *fakeFleet) now() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.clock
}

func (f *fakeFleet) pass(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.clock = f.clock.Add(d)
}

func (f *fakeFleet) item(name string) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.items[name]
}

func (f *fakeFleet) set(who string, items Items) error {
	for name, content := range items {
		if _, err := configitem.Check(name, content); content != nil && err != nil {
			f.t.Fatal(err)
		}
	}
	if f.through != nil {
		return f.through(items, func() error { return f.commit(who, items) })
	}
	return f.commit(who, items)
}

func (f *fakeFleet) commit(who string, items Items) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, changes := items[configitem.Certificates]; changes {
		if f.frozen {
			return errors.New("frozen")
		}
		f.author = who
	}
	if _, changes := items[configitem.ACME]; changes {
		f.earlier = append(f.earlier, f.items[configitem.ACME])
	}
	maps.Copy(f.items, items)
	return nil
}

func (f *fakeFleet) edit(r keeperapi.DomainsRequest) error {
	_, err := f.m.Edit(f.t.Context(), &r, func(items Items, settings Versions, _ uint64) (uint64, error) {
		maps.Copy(f.scoped, settings)
		return 1, f.set("operator", items)
	})
	return err
}

func (f *fakeFleet) add(name string, issuer keeperapi.Issuer) {
	f.t.Helper()
	if err := f.edit(keeperapi.DomainsRequest{Add: []string{name}, Issuer: issuer}); err != nil {
		f.t.Fatal(err)
	}
}

// step takes one step, and reports whether there was one.
func (f *fakeFleet) step(ctx context.Context) bool {
	s := f.m.observe().next(f.now())
	f.m.take(ctx, s)
	return s.action != wait
}

func (f *fakeFleet) settle() {
	f.t.Helper()
	for steps := 0; f.step(f.t.Context()); steps++ {
		if steps > 100 {
			f.t.Fatalf("the reconciler does not come to rest: %+v", f.m.Status())
		}
	}
}

// after lets time pass and the reconciler work, and checks the error of the status.
func (f *fakeFleet) after(d time.Duration, failure string) *keeperapi.ACMEStatus {
	f.t.Helper()
	f.pass(d)
	f.settle()
	s := f.m.Status()
	if s.Busy || (s.Error == "") != (failure == "") || !strings.Contains(s.Error, failure) {
		f.t.Fatalf("want the error %q: %+v", failure, s)
	}
	return s
}

func (f *fakeFleet) listen() (port int) {
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		pairs, err := tlsfile.ParseBundle(f.item(configitem.ACMEChallenge))
		return &tls.Config{Certificates: pairs, NextProtos: []string{"acme-tls/1"}}, err
	}})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { l.Close() })
	go func() { _ = http.Serve(l, http.NotFoundHandler()) }() // ends with the listener
	return l.Addr().(*net.TCPAddr).Port
}

func issuerOf(pebble *testacme.Server) keeperapi.Issuer {
	roots, _ := os.ReadFile(pebble.CAFile)
	return keeperapi.Issuer{Directory: pebble.Directory, CA: string(roots)}
}

func TestRenewal(t *testing.T) {
	f := newFleet(t)
	pebble := testacme.Start(t, "127.0.0.1", f.listen())
	if f.m.Status() != nil || f.step(t.Context()) || f.m.Renew() == nil {
		t.Fatal("a fleet without a domain has a status or an order")
	}
	f.add(testacme.Domain, issuerOf(pebble))
	first := f.after(0, "").Serial
	if f.item(configitem.ACMEChallenge) != nil || f.after(58*day, "").Serial != first {
		t.Fatal("the challenge is still set, or the certificate was renewed early")
	}
	f.elect() // whose account cannot replace the certificate
	f.frozen = true
	f.after(4*day, "distribute the certificate: frozen")
	f.frozen = false
	f.after(time.Minute, "frozen")
	spare := f.m.observe().attempts[attemptKey{testacme.Domain, pebble.Directory}].spare
	f.pass(-62 * day) // Pebble's clock has not moved
	f.m.Renew()
	if s := f.after(0, ""); s.Serial != spare.Leaf.SerialNumber.Text(16) || pebble.Issued.Load() != 2 {
		t.Errorf("after %d orders, the serial has gone from %s to %s", pebble.Issued.Load(), first, s.Serial)
	}
	f.after(70*day, "")
	f.after(time.Minute, "") // by this clock, the new certificate is due already
	if pebble.Issued.Load() != 3 {
		t.Errorf("a wrong clock caused %d orders", pebble.Issued.Load()-2)
	}
}

func TestRenewalFollowsTheWindowOfTheCA(t *testing.T) {
	f := newFleet(t)
	pebble := testacme.Start(t, "127.0.0.1", f.listen())
	f.add(testacme.Domain, issuerOf(pebble))
	first, start := f.after(0, "").Serial, f.now().Add(10*day)
	if err := pebble.SuggestRenewal(first, start, start.Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	planned := f.after(day, "").Next
	if planned.Go().Sub(start).Abs() > time.Hour || f.after(day, "").Next != planned {
		t.Fatalf("the window starts at %s, and the order is planned for %s, then %s", start, planned.Go(), f.m.Status().Next.Go())
	}
	if f.after(9*day, "").Serial == first {
		t.Error("the certificate was not renewed")
	}
}

func TestRateLimitIsShownAndObeyed(t *testing.T) {
	f := newFleet(t)
	pebble := testacme.Start(t, "127.0.0.1", f.listen())
	pebble.RetryAfter.Store(34 * 3600)
	f.add(testacme.Domain, issuerOf(pebble))
	f.after(0, `the CA says "too many certificates" (rateLimited); the CA accepts no order before`)
	pebble.RetryAfter.Store(0)
	f.m.Renew()
	f.after(0, "too many")
	if err := f.edit(keeperapi.DomainsRequest{Remove: []string{testacme.Domain}}); err != nil || f.m.Status() != nil {
		t.Fatal(err, f.m.Status())
	}
	f.add(testacme.Domain, issuerOf(pebble))
	f.after(33*time.Hour, "too many")
	if f.after(time.Hour, "").Expires == 0 || pebble.Refused.Load() != 1 {
		t.Errorf("%d refusals, status %+v", pebble.Refused.Load(), f.m.Status())
	}
}

func TestRetryAfter(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for header, want := range map[string]time.Duration{"120": 2 * time.Minute, "Sun, 01 Mar 2026 13:00:00 GMT": time.Hour,
		"Sun, 01 Mar 2026 11:00:00 GMT": 0, "": 0, "-5": 0, "soon": 0, "9999999999999999": heldMax} {
		if got := retryAfter(header, now); got != want {
			t.Errorf("%q: got %s, want %s", header, got, want)
		}
	}
}

func TestExternalAccountBinding(t *testing.T) {
	f := newFleet(t)
	pebble := testacme.StartWithBinding(t, "127.0.0.1", f.listen())
	issuer := issuerOf(pebble)
	err := f.edit(keeperapi.DomainsRequest{Add: []string{testacme.Domain}, Issuer: issuer})
	if err == nil || !strings.Contains(err.Error(), "--acme-eab-key-id") || len(f.items) > 0 {
		t.Fatalf("without a binding: %v, and %d items", err, len(f.items))
	}
	issuer.EABKeyID, issuer.EABKey = testacme.KeyID, strings.Repeat("A", 43)
	err = f.edit(keeperapi.DomainsRequest{Add: []string{testacme.Domain}, Issuer: issuer})
	if err == nil || !strings.Contains(err.Error(), "the CA says") || len(f.items) > 0 {
		t.Fatalf("with a wrong key: %v, and %d items", err, len(f.items))
	}
	issuer.EABKey = testacme.Key + "="
	f.add(testacme.Domain, issuer)
	f.after(0, "")
	f.elect()
	f.add("eu.test", keeperapi.Issuer{})
	if f.after(0, "").Expires == 0 || pebble.Accounts.Load() != 1 {
		t.Errorf("two leaders have made %d accounts: %+v", pebble.Accounts.Load(), f.m.Status())
	}
	lines, _ := configitem.Describe(configitem.ACME, f.item(configitem.ACME))
	if text := strings.Join(configitem.Texts(lines), "\n"); strings.Contains(text, testacme.Key) || !strings.Contains(text, testacme.KeyID) {
		t.Errorf("the item is shown as %s", text)
	}
}

// TestWrongCAForAKnownServer gives another CA file for a server whose directory acmez has cached.
func TestWrongCAForAKnownServer(t *testing.T) {
	f := newFleet(t)
	issuer := issuerOf(testacme.Start(t, "127.0.0.1", f.listen()))
	f.add(testacme.Domain, issuer)
	f.after(0, "")
	other, err := pki.NewCA("other", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	issuer.CA = other.Cert
	if err := f.edit(keeperapi.DomainsRequest{Add: []string{testacme.Domain}, Issuer: issuer}); err == nil || !strings.Contains(err.Error(), "trust its certificate") {
		t.Errorf("the wrong CA file gives %v", err)
	}
}
