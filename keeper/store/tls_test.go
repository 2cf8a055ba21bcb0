package store

import (
	"log/slog"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

const tlsName = "keeper.test"

// issue has the authority write a member's files.
func issue(a *tlstest.Authority, dir, name string, trust ...*tlstest.Authority) TLSFiles {
	f := a.Issue(dir, name, trust...)
	return TLSFiles{CA: f.CA, Cert: f.Cert, Key: f.Key, Name: tlsName}
}

// TestTLSNeedsAllFiles: half of it would be no TLS at all.
func TestTLSNeedsAllFiles(t *testing.T) {
	t.Parallel()
	files := issue(tlstest.New(t), t.TempDir(), tlsName)
	f := func(files TLSFiles, ok bool) {
		t.Helper()
		if _, err := newCredentials(files, slog.New(slog.DiscardHandler)); (err == nil) != ok {
			t.Errorf("%+v: %v", files, err)
		}
	}
	f(files, true)
	f(TLSFiles{CA: files.CA}, false)
	f(TLSFiles{Cert: files.Cert, Key: files.Key}, false)
	f(TLSFiles{CA: files.CA, Cert: files.Key, Key: files.Key}, false)
}

func TestPlainIsForLoopback(t *testing.T) {
	t.Parallel()
	f := func(listen string, ok bool) {
		t.Helper()
		s, err := Open(Config{ID: "k", Dir: t.TempDir(), Listen: listen, Machine: &fakeMachine{}})
		if (err == nil) != ok {
			t.Errorf("%s: %v", listen, err)
		}
		if err == nil {
			s.Close()
		}
	}
	f("127.0.0.1:0", true)
	f("0.0.0.0:0", false)
	f(":0", false)
	f("nonsense", false)
}
