package store

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// hclogger lets raft write to our log.
func hclogger(l *slog.Logger) hclog.Logger {
	i := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off, Output: io.Discard})
	i.RegisterSink(&raftLog{l})
	return i
}

type raftLog struct{ to *slog.Logger }

// Accept takes one line. raft tells its users at info what we want at debug:
// every pipeline and every candidate. What operators must know of elections we
// say ourselves, in noteLeader.
func (r *raftLog) Accept(_ string, l hclog.Level, msg string, args ...any) {
	level := slog.LevelDebug
	switch {
	case slices.ContainsFunc(args, streamEnded):
	case isFirstElection(msg, args):
	case l == hclog.Warn:
		level = slog.LevelWarn
	case l == hclog.Error:
		level = slog.LevelError
	}
	r.to.Log(context.Background(), level, msg, args...)
}

// streamEnded tells an error of raft's readers when we close their streams, as
// at each stop: nothing is wrong then.
func streamEnded(arg any) bool {
	if wrapper, ok := arg.(interface{ Cause() error }); ok { // the errors of raft's codec have no Unwrap method
		arg = wrapper.Cause()
	}
	err, ok := arg.(error)
	return ok && errors.Is(err, net.ErrClosed)
}

// isFirstElection recognises the warning of a member that has not known a leader yet, as after each start.
func isFirstElection(msg string, args []any) bool {
	return msg == "heartbeat timeout reached, starting election" && slices.Contains(args, any(raft.ServerID("")))
}
