package store

import (
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

func TestLog(t *testing.T) {
	t.Parallel()
	f := func(least slog.Level, say func(hclog.Logger), want string) {
		t.Helper()
		var b strings.Builder
		say(hclogger(slog.New(slog.NewTextHandler(&b, &slog.HandlerOptions{
			Level: least,
			ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
				if a.Key == slog.TimeKey {
					return slog.Attr{}
				}
				return a
			},
		}))))
		if got := strings.TrimSpace(b.String()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(slog.LevelDebug, func(l hclog.Logger) { l.Info("m", "a", 1) }, "level=DEBUG msg=m a=1")
	f(slog.LevelInfo, func(l hclog.Logger) { l.Info("m"); l.Debug("m"); l.Trace("m") }, "")
	f(slog.LevelInfo, func(l hclog.Logger) { l.With("b", 2).Warn("m", "a", 1) }, "level=WARN msg=m b=2 a=1")
	f(slog.LevelInfo, func(l hclog.Logger) { l.Named("x").Error("m") }, "level=ERROR msg=m")
	ended := &net.OpError{Op: "read", Err: net.ErrClosed}
	f(slog.LevelInfo, func(l hclog.Logger) { l.Error("m", "error", ended) }, "")
	decoding := codec.NewDecoder(iotest.ErrReader(ended), &codec.MsgpackHandle{}).Decode(new(raft.AppendEntriesResponse))
	f(slog.LevelInfo, func(l hclog.Logger) { l.Error("m", "error", decoding) }, "")
	f(slog.LevelInfo, func(l hclog.Logger) { l.Error("m", "error", io.EOF) }, "level=ERROR msg=m error=EOF")
}

func TestElectionWarnsOnlyAfterALeaderWasLost(t *testing.T) {
	for leader, want := range map[raft.ServerID]bool{"": false, "k1": true} {
		var out strings.Builder
		hclogger(slog.New(slog.NewTextHandler(&out, nil))).Warn("heartbeat timeout reached, starting election", "last-leader-id", leader)
		if got := strings.Contains(out.String(), "WARN"); got != want {
			t.Errorf("after the leader %q, the log has %q", leader, &out)
		}
	}
}
