//go:build unix

package durable

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// Locks belong to open files, so goroutines exclude each other as the two processes of an upgrade do.
func TestWritersOfOneFileTakeTurns(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	content := func(writer byte) []byte { return bytes.Repeat([]byte{writer}, 1000*int(writer)) }
	var writers sync.WaitGroup
	for writer := range byte(4) {
		writers.Go(func() {
			for range 20 {
				if err := WriteFile(path, content(writer+1), 0o600); err != nil {
					t.Error(err)
					return
				}
				if got, err := os.ReadFile(path); len(got) == 0 || !bytes.Equal(got, content(got[0])) {
					t.Errorf("the file has %d bytes that no writer wrote: %v", len(got), err)
					return
				}
			}
		})
	}
	writers.Wait()
	if left, _ := filepath.Glob(path + ".*"); len(left) > 0 {
		t.Errorf("left behind: %s", left)
	}
}
