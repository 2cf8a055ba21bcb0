package natsformat

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestRecordOfAStopHoldsUntilAServerWritesAgain(t *testing.T) {
	f, root := Format{}, t.TempDir()
	stream, group := filepath.Join(f.StreamsDir(root), "S"), filepath.Join(systemDir(root), "group")
	block, vote := filepath.Join(stream, blocksDir, "1"+blockSuffix), filepath.Join(group, "tav.idx")
	later := time.Now().Add(time.Hour)
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	for path, text := range map[string]string{filepath.Join(stream, configFile): `{"name":"S"}`, block: "records", vote: "term"} {
		must(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600))
	}
	must(f.RecordStop(root), os.Remove(block))

	must(os.Chtimes(group, later, later))
	if f.FindMissing(root)["S"] == nil {
		t.Error("a deletion in the folder of a Raft group hides the missing block")
	}
	must(os.Chtimes(vote, later, later))
	if found := f.FindMissing(root); len(found) > 0 {
		t.Errorf("an earlier release has run since, and may have deleted the block: %v", found)
	}
}
