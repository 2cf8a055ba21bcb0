package daemon

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// gatedWriter blocks until its gate is closed.
type gatedWriter struct {
	gate    chan struct{}
	written bytes.Buffer
}

func (w *gatedWriter) Write(line []byte) (int, error) {
	<-w.gate
	return w.written.Write(line)
}

func TestBlockedReaderDelaysOnlyOneLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lineBytes, excess = 1024, 7
		w := &gatedWriter{gate: make(chan struct{})}
		q := &logQueue{to: w}
		q.reportDropped = func(lines int) { fmt.Fprintln(q, "dropped", lines) }
		var want bytes.Buffer
		began := time.Now()
		for i := range logBytesMax/lineBytes + excess {
			line := fmt.Sprintf("%*d\n", lineBytes-1, i)
			fmt.Fprint(q, line)
			if want.Len() < logBytesMax {
				want.WriteString(line)
			}
		}
		if waited := time.Since(began); waited != logWaitMax {
			t.Errorf("the lines have waited for %s, want %s", waited, logWaitMax)
		}
		close(w.gate)
		synctest.Wait()
		fmt.Fprintln(q, "written at once")
		fmt.Fprintf(&want, "dropped %d\nwritten at once\n", excess)
		if got := w.written.Bytes(); !bytes.Equal(got, want.Bytes()) {
			t.Errorf("the log has %d bytes, want %d; it ends with %q", len(got), want.Len(), got[max(0, len(got)-50):])
		}
	})
}
