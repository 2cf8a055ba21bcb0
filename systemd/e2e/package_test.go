//go:build e2e

package e2e

import (
	"os/exec"
	"testing"
)

func TestLintianHasNothingToSay(t *testing.T) {
	t.Parallel()
	needs(t)
	lintian, err := exec.LookPath("lintian")
	if err != nil {
		t.Skip("lintian is not installed: apt-get install lintian")
	}
	out, err := exec.Command(lintian, "--allow-root", "--fail-on", "error,warning", built(t, "pushfleet.deb")).Output()
	if err != nil || len(out) > 0 {
		t.Errorf("lintian: %v\n%s", err, out)
	}
}

// A minimal system has no CA certificates, and could not verify an ACME server.
func TestPackageDependsOnCACertificates(t *testing.T) {
	t.Parallel()
	needs(t)
	if _, err := sh(`dpkg-deb --field "$1" Depends | grep -w ca-certificates`, built(t, "pushfleet.deb")); err != nil {
		t.Error(err)
	}
}

func TestPackageHasManualAlertsAndDashboards(t *testing.T) {
	t.Parallel()
	needs(t)
	const script = `
dpkg-deb -x "$1" "$2"
cd ../..
diff -r -x e2e docs "$2/usr/share/doc/pushfleet/manual/docs"
cmp dashboards/alerts/pushfleet.yml "$2/usr/share/pushfleet/alerts/pushfleet.yml"
for file in dashboards/*.json; do cmp "$file" "$2/usr/share/pushfleet/$file"; done
`
	if _, err := sh(script, built(t, "old.deb"), t.TempDir()); err != nil {
		t.Error(err)
	}
}
