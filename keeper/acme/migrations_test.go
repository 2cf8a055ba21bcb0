package acme

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
)

func TestMigrationSurvivesACrashAndRunsAgainAfterARestore(t *testing.T) {
	f := newFleet(t)
	ca := newFakeCA(f)
	ca.preload(Author, []string{"a.test", "b.test"}, []string{"own.test"})
	f.set("operator", Items{configitem.ACME: fmt.Appendf(nil, "domains = ['a.test', 'b.test']\ndirectory = %q", longCA)})
	old := f.item(configitem.Certificates)
	check := func(when string, wantStored bool) {
		t.Helper()
		f.after(0, "")
		text := f.item(configitem.Certificates)
		b := parseBundle(text)
		if ca.orders != 0 || len(b) != 2 || b[0].managed() != wantStored || b[1].managed() || !bytes.HasSuffix(text, old) {
			t.Fatalf("%s: %d orders, and the certificates are\n%s", when, ca.orders, text)
		}
	}
	f.frozen = true
	check("before the change is stored", false)

	f.frozen = false
	f.elect()
	f.m.ca = ca
	check("under the next leader", true)

	f.set(Author, Items{configitem.Certificates: old})
	check("after a restore", true)
}
