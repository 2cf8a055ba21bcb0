package testprogram

import (
	"slices"
	"strings"
	"sync"
)

// logBytesMax is the size at which a Log drops its older half.
const logBytesMax = 32 << 20

// Log collects a program's output. It is safe for concurrent use.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (l *Log) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if old := l.text.String(); len(old) > logBytesMax {
		l.text.Reset()
		l.text.WriteString(old[len(old)/2:])
	}
	return l.text.Write(b)
}

// String returns the output so far.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Find returns the first complete line that contains all the texts, or "".
func (l *Log) Find(texts ...string) string {
	for line := range strings.Lines(l.String()) {
		line, complete := strings.CutSuffix(line, "\n")
		missing := func(text string) bool { return !strings.Contains(line, text) }
		if complete && !slices.ContainsFunc(texts, missing) {
			return line
		}
	}
	return ""
}

// Tail returns the last n lines.
func (l *Log) Tail(n int) string {
	lines := slices.Collect(strings.Lines(l.String()))
	return strings.Join(lines[max(0, len(lines)-n):], "")
}
