package store

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/raft"
)

// TestReplacedEntriesSurviveRestarts replaces the end of the log at random indexes, as a new leader does.
// Each round ends with a power failure, which may interrupt a replacement.
func TestReplacedEntriesSurviveRestarts(t *testing.T) {
	t.Parallel()
	fs, dir, random := newPowerFS(1), t.TempDir(), rand.New(rand.NewPCG(1, 2))
	var want []*raft.Log // the entries that must survive, from index 1
	term, replacements := uint64(0), 0
	for round := range 60 {
		fs.restart(0)
		d := openPower(t, fs, dir)
		checkLogBeginsWith(t, d.logs, want)
		d.close()

		fs.restart(2 + round%12)
		d = openPower(t, fs, dir)
		for {
			term++
			if random.IntN(3) == 0 {
				want = want[:max(0, len(want)-1-random.IntN(30))]
				replacements++
			}
			batch := make([]*raft.Log, 1+random.IntN(14))
			for i := range batch {
				batch[i] = powerEntry(uint64(len(want) + 1 + i))
				batch[i].Term = term
			}
			err := d.logs.StoreLogs(batch)
			if err != nil && fs.dark() {
				break
			}
			if err != nil {
				t.Fatalf("round %d: %v", round, err)
			}
			want = append(want, batch...)
			checkLogBeginsWith(t, d.logs, want)
		}
		d.close()
	}
	if replacements < 30 {
		t.Errorf("only %d replacements were tested", replacements)
	}
}

func checkLogBeginsWith(t *testing.T, logs raft.LogStore, want []*raft.Log) {
	t.Helper()
	for _, entry := range want {
		var got raft.Log
		if err := logs.GetLog(entry.Index, &got); err != nil {
			t.Fatalf("entry %d of %d: %v", entry.Index, len(want), err)
		}
		if got.Term != entry.Term || !bytes.Equal(got.Data, entry.Data) {
			t.Fatalf("entry %d has term %d and %d bytes, want term %d and %d bytes", entry.Index, got.Term, len(got.Data), entry.Term, len(entry.Data))
		}
	}
}
