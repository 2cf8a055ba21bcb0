package daemon

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"github.com/pushfleet/pushfleet/internal/security/redact"
)

// Log returns the log of a process. It writes one line per record to f, but
// counts warnings and errors that repeat too often. format is text or json; a
// *slog.LevelVar may change the level later. If f is the journal, lines carry
// their priority instead of a time. From now on the process outlives whoever
// reads its output, and keeps working while that reader is blocked.
func Log(f *os.File, level slog.Leveler, format string, getenv func(string) string) *slog.Logger {
	signal.Ignore(syscall.SIGPIPE)
	queue := &logQueue{to: f}
	log := newLogger(queue, level, format == "json", underJournald(f, getenv))
	queue.reportDropped = func(lines int) {
		log.Error("log lines were dropped because the log's reader was blocked", "lines", lines)
	}
	return slog.New(queuedHandler{log.Handler(), queue})
}

// queuedHandler lets LossOf find the queue of a logger.
type queuedHandler struct {
	slog.Handler
	queue *logQueue
}

// LossOf returns the lines that a logger has lost. It is zero unless the logger is the result of Log.
func LossOf(log *slog.Logger) LogLoss {
	h, ok := log.Handler().(queuedHandler)
	if !ok {
		return LogLoss{}
	}
	return h.queue.loss()
}

func newLogger(w io.Writer, level slog.Leveler, json, journald bool) *slog.Logger {
	h := &slog.HandlerOptions{Level: level, ReplaceAttr: withoutSecrets}
	if !journald {
		return slog.New(limitRepeats(formatter(w, json, h)))
	}
	h.ReplaceAttr = func(groups []string, a slog.Attr) slog.Attr {
		return withoutSecrets(groups, withoutTimeAndLevel(groups, a))
	}
	p := &priorityWriter{to: w}
	return slog.New(limitRepeats(&priorityHandler{formatter(p, json, h), p}))
}

// withoutSecrets masks the secrets of all URLs in a text or an error.
func withoutSecrets(_ []string, a slog.Attr) slog.Attr {
	switch v := a.Value.Any().(type) {
	case string:
		a.Value = slog.StringValue(redact.Text(v))
	case error:
		a.Value = slog.StringValue(redact.Text(fmt.Sprint(v)))
	}
	return a
}

func formatter(w io.Writer, json bool, h *slog.HandlerOptions) slog.Handler {
	if json {
		return slog.NewJSONHandler(w, h)
	}
	return slog.NewTextHandler(w, h)
}

// ParseLevel reads debug, info, warn and error.
func ParseLevel(s string) (slog.Level, error) {
	switch s {
	case "debug", "info", "warn", "error":
		var l slog.Level
		err := l.UnmarshalText([]byte(strings.ToUpper(s)))
		return l, err
	}
	return 0, fmt.Errorf("log level %q is not one of debug, info, warn, error", s)
}

// underJournald tells whether f goes straight to the journal: JOURNAL_STREAM
// then holds its device and inode.
func underJournald(f *os.File, getenv func(string) string) bool {
	var st syscall.Stat_t
	want := getenv("JOURNAL_STREAM")
	if want == "" || syscall.Fstat(int(f.Fd()), &st) != nil {
		return false
	}
	return want == fmt.Sprintf("%d:%d", st.Dev, st.Ino)
}

func withoutTimeAndLevel(groups []string, a slog.Attr) slog.Attr {
	if len(groups) == 0 && (a.Key == slog.TimeKey || a.Key == slog.LevelKey) {
		return slog.Attr{}
	}
	return a
}

// priorityHandler puts sd-daemon(3)'s priority before each line.
type priorityHandler struct {
	slog.Handler
	w *priorityWriter
}

// Handle holds the writer from the choice of the priority to the write of the
// line.
func (h *priorityHandler) Handle(ctx context.Context, r slog.Record) error {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	h.w.prefix = priority(r.Level)
	return h.Handler.Handle(ctx, r)
}

func (h *priorityHandler) WithAttrs(a []slog.Attr) slog.Handler {
	return &priorityHandler{h.Handler.WithAttrs(a), h.w}
}

func (h *priorityHandler) WithGroup(name string) slog.Handler {
	return &priorityHandler{h.Handler.WithGroup(name), h.w}
}

// priorityWriter is written to under mu, one line per call.
type priorityWriter struct {
	mu     sync.Mutex
	to     io.Writer
	prefix string
}

func (w *priorityWriter) Write(line []byte) (int, error) {
	n, err := w.to.Write(append([]byte(w.prefix), line...))
	return max(0, n-len(w.prefix)), err
}

// priority maps to syslog's: error 3, warning 4, info 6, debug 7.
func priority(l slog.Level) string {
	switch {
	case l >= slog.LevelError:
		return "<3>"
	case l >= slog.LevelWarn:
		return "<4>"
	case l >= slog.LevelInfo:
		return "<6>"
	}
	return "<7>"
}
