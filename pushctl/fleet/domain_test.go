package fleet

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func TestDomainTexts(t *testing.T) {
	f := func(want string, lines ...string) {
		t.Helper()
		if got := strings.Join(lines, "\n") + "\n"; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	added := keeperapi.DomainChange{Name: "a.test", Change: keeperapi.DomainAdded}
	kept := keeperapi.DomainChange{Name: "b.test", Change: keeperapi.DomainKept}
	f("remove a.test --force\n", undoCommand(&keeperapi.DomainsAnswer{Domains: []keeperapi.DomainChange{added}}))
	f("remove a.test\n", undoCommand(&keeperapi.DomainsAnswer{Domains: []keeperapi.DomainChange{kept, added}}))

	removal := &keeperapi.DomainsAnswer{Domains: []keeperapi.DomainChange{{Name: "a.test", Change: keeperapi.DomainRemoved}}}
	f("open connections stay", table.DomainChanges(removal)...)
	removal.SettingsRemoved = []string{`listen_tls = [":443"]`}
	f("its connections close", table.DomainChanges(removal)...)

	long := keeperapi.DomainStatus{Name: strings.Repeat("push.", 20) + "test", Directory: "https://acme-staging-v02.api.letsencrypt.org/directory"}
	piped := table.Domains([]keeperapi.DomainStatus{long}, false, table.Style{})
	f(long.Name, piped...)
	f(long.Directory, piped...)
}
