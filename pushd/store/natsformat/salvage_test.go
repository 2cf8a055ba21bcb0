//go:build integration

package natsformat

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// A Raft log has the files of a stream. With its index, the server would trust the damaged position.
func TestDamagedRaftLogIsSalvaged(t *testing.T) {
	s := writeSample(t)
	folder := raftDir(s.root, "S")
	must(t, os.MkdirAll(filepath.Dir(folder), 0o700))
	must(t, os.Rename(filepath.Join(Format{}.StreamsDir(s.root), "S"), folder))
	f := func(block, want []byte, wantIndex bool) {
		t.Helper()
		path := blockPaths(folder)[0]
		must(t, os.WriteFile(path, block, 0o600))
		must(t, Format{}.SalvageLogs(s.root))
		got, err := os.ReadFile(path)
		must(t, err)
		_, err = os.Stat(filepath.Join(folder, blocksDir, indexFile))
		if !bytes.Equal(got, want) || (err == nil) != wantIndex {
			t.Errorf("%d bytes are left, want %d; index: %v", len(got), len(want), err)
		}
	}
	f(s.block, s.block, true)
	record := bytes.Index(s.block, []byte("s.xmessage!")) - recordHead // 41 bytes
	damaged := slices.Clone(s.block)
	damaged[record+9] ^= 0x40
	f(damaged, slices.Concat(s.block[:record], s.block[record+41:]), false)
}
