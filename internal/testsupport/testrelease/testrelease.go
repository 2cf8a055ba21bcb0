// Package testrelease gives tests the programs of earlier releases. scripts/build-release.sh builds them
// beforehand, because some tests run in a network namespace where no module can be downloaded.
package testrelease

import (
	"os"
	"path/filepath"
	"testing"
)

// The commits of the releases, which also name their samples. scripts/build-release.sh reads this list.
const (
	V010 = "d0b9e33"  // release 0.1.0
	V020 = "1cec2dc"  // release 0.2.0
	V030 = "4e5daec9" // release 0.3.0
	V040 = "7759d291" // release 0.4.0
	V050 = "7085f0d5" // release 0.5.0
	V060 = "674eebc7" // release 0.6.0
	V070 = "10fe4d2c" // release 0.7.0
	V080 = "5af88bda" // release 0.8.0
	V090 = "45b83531" // release 0.9.0
)

// Latest is the last release. Only tests of the long tier may run the programs of another one.
const Latest = V090

// Older returns the releases before the last one that have a message store.
func Older() []string { return []string{V020, V030, V040, V050, V060, V070, V080} }

// Programs returns a folder with pushd, pushctl and keeper of a commit. Tests must not change the
// folder. The test is skipped if the commit has not been built.
func Programs(t testing.TB, commit string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "pushfleet", "release-"+commit)
	if _, err := os.Stat(dir); err != nil {
		t.Skipf("%v: run scripts/build-release.sh", err)
	}
	return dir
}
