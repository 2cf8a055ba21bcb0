package daemon

import (
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
)

func TestLossIsVisibleWhileTheReaderIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &gatedWriter{gate: make(chan struct{})}
		q := &logQueue{to: w, reportDropped: func(int) {}}
		for range 5 {
			q.Write(make([]byte, logBytesMax/2))
		}
		if got := q.loss(); got != (LogLoss{Total: 3, Blocked: 3}) {
			t.Errorf("while blocked: %+v", got)
		}
		close(w.gate)
		synctest.Wait()
		if got := q.loss(); got != (LogLoss{Total: 3}) {
			t.Errorf("afterwards: %+v", got)
		}
	})
}

func TestFailedWritesCountAsLost(t *testing.T) {
	readOnly, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()
	log := Log(readOnly, slog.LevelInfo, "text", func(string) string { return "" })
	synctest.Test(t, func(t *testing.T) {
		log.Info("lost")
		if got := LossOf(log); got != (LogLoss{Total: 1}) {
			t.Errorf("%+v", got)
		}
	})
}
