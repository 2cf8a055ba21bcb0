package setaside

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOnlyUselessCopiesAreObsolete(t *testing.T) {
	const ageMax = 72 * time.Hour
	now := time.Now()
	f := func(name string, migrated bool, after time.Duration, want bool) {
		t.Helper()
		path := filepath.Join(t.TempDir(), name)
		if err := os.Mkdir(path, 0o700); err != nil || migrated && MarkMigrated(path) != nil {
			t.Fatal("cannot create", path)
		}
		if got := Obsolete(path, ageMax, now.Add(after)); got != want {
			t.Errorf("%s after %v: %v, want %v", name, after, got, want)
		}
	}
	f(fmt.Sprint("alone.", now.UnixNano()), true, 0, true)
	f(fmt.Sprint("alone.", now.UnixNano()), false, ageMax-time.Hour, false)
	f(fmt.Sprint("together.", now.UnixNano()), false, ageMax+time.Hour, true)
	f(Recovered.Name(now), false, ageMax+time.Hour, true)
	f(Replaced.Name(now.Add(ageMax)), false, ageMax+time.Hour, false)
	f("alone", true, 2*ageMax, false)
	f("alone.keep", false, 2*ageMax, false)
}
