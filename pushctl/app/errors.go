package app

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Exit codes.
const (
	ExitFine    = 0
	ExitFailed  = 1
	ExitUsage   = 2
	ExitPartial = 3
)

// usageError is a command line that cannot be obeyed.
type usageError struct{ error }

// Unwrap gives the error itself.
func (e usageError) Unwrap() error { return e.error }

// Misuse makes an error one of the command line.
func Misuse(err error) error { return usageError{err} }

// Usagef says what is wrong with the command line.
func Usagef(format string, args ...any) error { return Misuse(fmt.Errorf(format, args...)) }

// SilentError names the nodes that did not answer.
type SilentError struct {
	Asked  int
	Silent []SilentNode
	here   bool   // the default places were tried
	said   string // what those that answered said, when it was no answer
}

// SilentNode is a node that did not answer, and why.
type SilentNode struct {
	Addr string
	Err  error
}

func (e *SilentError) Error() string {
	if e.Asked == 1 {
		return e.Silent[0].String()
	}
	if e.here {
		var places []string
		for _, s := range e.Silent {
			places = append(places, s.Addr)
		}
		return "no node is running on this machine: nothing is listening at " + strings.Join(places, " or ")
	}
	var b strings.Builder
	if e.said != "" {
		fmt.Fprintln(&b, e.said)
	}
	fmt.Fprintf(&b, "%d of %d nodes responded", e.Asked-len(e.Silent), e.Asked)
	var closed []string // to other machines: they were not asked
	for _, s := range e.Silent {
		if errors.Is(s.Err, errNoAPI) {
			closed = append(closed, s.Addr)
			continue
		}
		fmt.Fprintf(&b, "\n  silent  %s", s)
	}
	if closed != nil {
		fmt.Fprintf(&b, "\n  no API  %s: %v", strings.Join(closed, ", "), errNoAPI)
	}
	return b.String()
}

// Silence is the error of the one node that was asked.
func Silence(addr string, err error) *SilentError {
	return &SilentError{Asked: 1, Silent: []SilentNode{{addr, err}}}
}

func (s SilentNode) String() string {
	if s.closed() {
		return s.Addr + ": the port is not open to other machines"
	}
	return s.Addr + ": " + Cause(s.Err)
}

// place is the address, without the flag that named it.
func (s SilentNode) place() string { return s.Addr[strings.LastIndexByte(s.Addr, ' ')+1:] }

// closed tells a node that may well run, but cannot be reached from this
// machine: its API listens on its own only.
func (s SilentNode) closed() bool {
	network, target, _ := pushdapi.Target(s.place())
	host, _, err := net.SplitHostPort(target)
	if network != "tcp" || err != nil || host == "" || host == "localhost" || net.ParseIP(host).IsLoopback() {
		return false
	}
	return errors.Is(s.Err, syscall.ECONNREFUSED)
}

// Unwrap gives the errors of the nodes.
func (e *SilentError) Unwrap() []error {
	var errs []error
	for _, s := range e.Silent {
		errs = append(errs, s.Err)
	}
	return errs
}

// partialError says that a change is made and that some nodes do not obey it
// yet.
type partialError struct{ error }

// Partial makes an error one that leaves some nodes behind.
func Partial(err error) error { return &partialError{err} }

// Told makes an error one that is not reported again.
func Told(err error) error { return &shownError{err} }

// shownError is an error that the screen has told already.
type shownError struct{ error }

// Unwrap gives the error itself.
func (e *shownError) Unwrap() error { return e.error }

// ExitCode is the exit status for the error that a command ended with.
func ExitCode(err error) int {
	if err == nil {
		return ExitFine
	}
	if _, ok := errors.AsType[usageError](err); ok {
		return ExitUsage
	}
	if s, ok := errors.AsType[*SilentError](err); ok && len(s.Silent) < s.Asked {
		return ExitPartial
	}
	if _, ok := errors.AsType[*partialError](err); ok {
		return ExitPartial
	}
	return ExitFailed
}

// Results of Cause that a node also gives while it restarts.
const (
	causeNotRunning = "no node is running at this address"
	causeHungUp     = "the node closed the connection"
)

// Cause says in plain words why a node did not answer.
func Cause(err error) string {
	dns, isDNS := errors.AsType[*net.DNSError](err)
	if why := secureCause(err); why != "" {
		return why
	}
	switch {
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOENT):
		return causeNotRunning
	case errors.Is(err, fs.ErrPermission):
		return "permission denied"
	case isDNS:
		return "cannot resolve the host name " + dns.Name
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), IsTimeout(err):
		return "the request timed out"
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		return causeHungUp
	}
	return err.Error()
}

// IsTimeout tells errors of waiting too long.
func IsTimeout(err error) bool {
	n, ok := errors.AsType[net.Error](err)
	return ok && n.Timeout()
}

// Next says what to do about an error, "" if there is nothing to add.
func Next(err error) string {
	if h, ok := errors.AsType[*hinted](err); ok {
		return h.hint
	}
	// Without a silent node it is not about nodes; and when the others work,
	// the names of the silent ones say enough.
	if s, ok := errors.AsType[*SilentError](err); !ok || len(s.Silent) < s.Asked {
		return ""
	}
	const elsewhere = "  use another node  pushctl --node ADDR …     a socket path or host:port"
	dns, isDNS := errors.AsType[*net.DNSError](err)
	switch s, _ := errors.AsType[*SilentError](err); {
	case s.Silent[0].closed():
		return fmt.Sprintf("  run on its host   ssh %s pushctl …     or start the node with pushfleetd --api\n", hostOf(s.Silent[0].place())) + elsewhere
	case errors.Is(err, fs.ErrPermission):
		return "  run as root       sudo pushctl …\n" + elsewhere
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ENOENT):
		return "  start a node      make run   or   systemctl start pushd\n" + elsewhere
	case isToken(err):
		return "  give a token      pushctl --token-file FILE …     or token_file in the context, or PUSHCTL_TOKEN"
	case isDNS:
		return fmt.Sprintf("  for a socket      pushctl --node ./%s …\n", dns.Name) + elsewhere
	case errors.Is(err, context.DeadlineExceeded), IsTimeout(err):
		return "  wait longer       pushctl --timeout 30s …\n" + elsewhere
	}
	return ""
}

func isToken(err error) bool {
	e, ok := errors.AsType[*pushdapi.Error](err)
	return ok && e.Status == http.StatusUnauthorized
}

// hinted is an error with its own next step.
type hinted struct {
	error
	hint string
}

// Unwrap gives the error itself.
func (h *hinted) Unwrap() error { return h.error }

// Advise adds what to do to an error.
func Advise(err error, hint string) error { return &hinted{err, hint} }

// report writes an error for people.
func report(w io.Writer, err error) {
	if _, ok := errors.AsType[*shownError](err); ok {
		return
	}
	w = escapingWriter{w}
	fmt.Fprintf(w, "pushctl: %v\n", err)
	if hint := Next(err); hint != "" {
		fmt.Fprintln(w, hint)
	}
}

// IsNet tells errors of connections.
func IsNet(err error) bool {
	if _, ok := errors.AsType[*net.OpError](err); ok {
		return true
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.ECONNREFUSED)
}

// isTLS tells errors of certificates and of a peer that speaks no TLS.
func isTLS(err error) bool {
	_, cert := errors.AsType[*tls.CertificateVerificationError](err)
	_, record := errors.AsType[tls.RecordHeaderError](err)
	return cert || record || strings.Contains(err.Error(), "HTTP response to HTTPS client")
}
