// Package testrelease gives tests the programs of earlier releases. Each release is built from git
// once and then kept in the user's cache folder.
package testrelease

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// The commits of the releases.
const (
	First = "d0b9e33" // 0.1.0
	Last  = "1cec2dc" // 0.2.0
)

// Programs returns a folder with pushd, pushctl and keeper of a commit. Tests must not change the
// folder. The test is skipped if the clone lacks the commit.
func Programs(t testing.TB, commit string) string {
	t.Helper()
	if exec.Command("git", "cat-file", "-e", commit).Run() != nil {
		t.Skipf("git does not have the commit %s: run git fetch --unshallow", commit)
	}
	dir, err := cached(commit)
	if err != nil {
		t.Fatalf("build %s: %v", commit, err)
	}
	return dir
}

const buildScript = `
source=$(mktemp -d)
trap 'rm -r "$source"' EXIT
git -C "$(git rev-parse --show-toplevel)" archive "$1" | tar -x -C "$source"
cd "$source"
CGO_ENABLED=0 go build -trimpath -o "$2.part/" ./pushd ./pushctl ./keeper
mv "$2.part" "$2"
`

func cached(commit string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "pushfleet", "release-"+commit)
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", err
	}
	// Several test packages run at once, and only the first is to build.
	lock, err := os.Create(dir + ".lock")
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return "", fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if out, err := exec.Command("sh", "-ec", buildScript, "sh", commit, dir).CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	return dir, nil
}
