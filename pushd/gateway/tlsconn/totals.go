package tlsconn

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/internal/security/keykind"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

// Totals count one loop's handshakes since it started.
type Totals struct {
	ByVersion [len(versions)]uint64 // that succeeded
	Resumed   uint64                // of them, by a ticket
	Failed    [failures]uint64
	Waits     hist.Log // of clients in line and for a processor
	Waiting   int64    // clients in line now
}

var versions = [...]uint16{tls.VersionTLS12, tls.VersionTLS13}

// VersionNames are the words for versions: 1.2 and 1.3.
func VersionNames() (names []string) {
	for _, v := range versions {
		names = append(names, versionName(v))
	}
	return names
}

func versionName(v uint16) string { return strings.TrimPrefix(tls.VersionName(v), "TLS ") }

// failure says why TLS with a client came to nothing.
type failure uint8

const (
	failedNotTLS      failure = iota // it speaks something else
	failedVersion                    // older than TLS 1.2
	failedMatch                      // no algorithm or protocol in common
	failedCertificate                // the client's is not good
	failedRefused                    // the client does not like what the node says, mostly its certificate
	failedLeft                       // the connection ended in the middle
	failedBusy                       // too many were in line
	failedRecord                     // a record after the handshake
	failedOther
	failures
)

var failureNames = [failures]string{"not_tls", "version", "no_match", "certificate", "refused", "left", "busy", "record", "other"}

// FailureNames are the reasons for which TLS with a client comes to nothing.
func FailureNames() []string { return failureNames[:] }

// failureOf finds the reason in an error of crypto/tls, most of which are text only.
func failureOf(err error) failure {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return failedCertificate
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return failedRefused
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return failedLeft
	}
	for _, f := range []struct {
		part string
		failure
	}{
		{"unsupported versions", failedVersion}, {"no cipher suite", failedMatch}, {"application protocols", failedMatch},
		{"no ECDHE", failedMatch}, {"mutually supported", failedMatch}, {"signature algorithms", failedMatch}, {"certificate", failedCertificate},
	} {
		if strings.Contains(err.Error(), f.part) {
			return f.failure
		}
	}
	return failedOther
}

// Add merges a copy of another loop's.
func (t *Totals) Add(o *Totals) {
	for i, n := range o.ByVersion {
		t.ByVersion[i] += n
	}
	for i, n := range o.Failed {
		t.Failed[i] += n
	}
	t.Resumed += o.Resumed
	t.Waiting += o.Waiting
	t.Waits.Merge(&o.Waits)
}

// Handshakes are those that succeeded, by version.
func (t *Totals) Handshakes() map[string]uint64 {
	m := map[string]uint64{}
	for i, n := range t.ByVersion {
		m[versionName(versions[i])] = n
	}
	return m
}

// FailedBy are those that did not, by reason, without the reasons that did not
// occur.
func (t *Totals) FailedBy() map[string]uint64 {
	m := map[string]uint64{}
	for i, n := range t.Failed {
		if n > 0 {
			m[failureNames[i]] = n
		}
	}
	return m
}

// Rejected counts the handshakes that failed because of a certificate or the algorithms.
func (t *Totals) Rejected() uint64 {
	return t.Failed[failedRefused] + t.Failed[failedCertificate] + t.Failed[failedMatch]
}

// Snapshot copies the figures. Call it on the loop.
func (t *Conns) Snapshot(to *Totals) {
	if t != nil {
		*to = t.totals
		to.Waiting = int64(t.Admission.Handshakes.Len())
	}
}

// fail ends a connection with which TLS came to nothing.
func (t *Conns) fail(slot uint32, f failure, detail string) {
	t.forget(slot)
	t.countFailure(slot, f)
	why := push.CloseTLS
	if f == failedBusy {
		why = push.CloseTLSBusy
	}
	t.End(slot, why, detail)
}

func (t *Conns) countFailure(slot uint32, f failure) {
	if t.conns[slot].uncounted {
		return
	}
	t.totals.Failed[f]++
	if t.Outcome != nil && f.isOutcome() {
		t.Outcome(slot, failureNames[f])
	}
}

// isOutcome excludes failures after the handshake, and the garbage and obsolete versions that scanners send.
func (f failure) isOutcome() bool {
	return f != failedNotTLS && f != failedVersion && f != failedOther && f != failedRecord
}

// Reason names the error of a handshake, and reports whether it counts in the success rate.
func Reason(err error) (reason string, counts bool) {
	f := failureOf(err)
	return failureNames[f], f.isOutcome()
}

// succeeded counts a handshake, which waited so long in ns.
func (t *Conns) succeeded(slot uint32, s *tls.ConnectionState, waited int64) {
	c := &t.conns[slot]
	if c.uncounted {
		return
	}
	c.unproven = s.ServerName != "" && !t.Server.uncovered.confirmed.Load()
	if t.Outcome != nil {
		t.Outcome(slot, "")
	}
	for i, v := range versions {
		if v == s.Version {
			c.version = uint8(i)
			t.totals.ByVersion[i]++
		}
	}
	c.classic = s.CurveID <= tls.X25519
	if c.suite, c.resumed = s.CipherSuite, s.DidResume; s.DidResume {
		t.totals.Resumed++
	}
	t.totals.Waits.Record(waited)
}

// About is what a connection has agreed on.
type About struct {
	Version, Suite string
	Resumed        bool
}

// About tells what a connection has agreed on; ok is false without TLS, and
// before the end of the handshake. Call it on the loop.
func (t *Conns) About(slot uint32) (a About, ok bool) {
	if !t.Has(slot) || t.conns[slot].stage == stageShaking {
		return a, false
	}
	c := &t.conns[slot]
	return About{versionName(versions[c.version]), tls.CipherSuiteName(c.suite), c.resumed}, true
}

// Mirrored describes a connection's handshake for a tee. Call it on the loop.
func (t *Conns) Mirrored(slot uint32) teewire.TLS {
	if !t.Has(slot) {
		return 0
	}
	c := &t.conns[slot]
	flags := teewire.TLSUsed
	if c.resumed {
		flags |= teewire.TLSResumed
	}
	switch {
	case versions[c.version] == tls.VersionTLS12:
		flags |= teewire.TLS12
	case !c.classic:
		flags |= teewire.TLSHybrid
	}
	return flags
}

// KeyKind returns the kind of the preferred certificate's key, or "".
func (s *Server) KeyKind() string {
	certs := preferred(s.certificates(), time.Now())
	if len(certs) == 0 {
		return ""
	}
	return keykind.Of(certs[0].Leaf.PublicKey)
}

// State is when the first of the certificates ends, and why new files of them are
// not in use, if so.
func (s *Server) State() (expires time.Time, failing error) {
	for _, c := range s.certificates() {
		if c.Leaf != nil && (expires.IsZero() || c.Leaf.NotAfter.Before(expires)) {
			expires = c.Leaf.NotAfter
		}
	}
	return expires, s.failing()
}

// LastQuarter returns the earliest tlsfile.LastQuarter of the certificates in use, or the zero time.
func (s *Server) LastQuarter() (first time.Time) {
	for _, c := range s.certificates() {
		if c.Leaf != nil && (first.IsZero() || tlsfile.LastQuarter(c.Leaf).Before(first)) {
			first = tlsfile.LastQuarter(c.Leaf)
		}
	}
	return first
}
