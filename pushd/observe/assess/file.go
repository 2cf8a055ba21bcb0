package assess

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/impact"
	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// FileName is the name of the state in a state directory.
const FileName = "impact.json"

// saveEvery is how often the usual levels are saved. Incidents are saved when they begin, end or are acknowledged.
const saveEvery = time.Minute

// stateFile keeps the state across restarts. A node must run without it, so failures are only logged.
type stateFile struct {
	dir    string
	log    *slog.Logger
	opened atomic.Bool

	mu      sync.Mutex    // held while the file is written
	saved   *impact.State // nil if the file must not be written
	failing bool
}

// open returns the saved state, or nil. A damaged file is replaced, and a file of a newer format is left as it is.
func (f *stateFile) open() *impact.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.opened.Store(true)
	path, s := filepath.Join(f.dir, FileName), &impact.State{}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, s)
	}
	switch {
	case s.Format > impact.Format:
		f.log.Warn("the usual levels of traffic will not be saved, because their file has a newer format; upgrade, or remove the file", "file", path)
		return nil
	case err == nil:
		f.saved = s
		return s
	case !errors.Is(err, fs.ErrNotExist):
		f.log.Warn("cannot read the usual levels of traffic; learning them again", "file", path, "err", err)
	}
	f.saved = &impact.State{}
	return nil
}

func (f *stateFile) isOpen() bool { return f.opened.Load() }

func (f *stateFile) saveIfDue(s *impact.State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.saved == nil {
		return
	}
	begun, ended := s.Changes(f.saved)
	if len(begun)+len(ended) > 0 || s.Acknowledged() != f.saved.Acknowledged() || s.At.Sub(f.saved.At).Abs() >= saveEvery {
		f.save(s)
	}
}

func (f *stateFile) close(s *impact.State) {
	f.opened.Store(false)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.saved != nil && f.saved != s {
		f.save(s)
	}
	f.saved = nil
}

// save spares the disk of an idle node, which has nothing to remember. The caller holds f.mu.
func (f *stateFile) save(s *impact.State) {
	if len(s.Usual)+len(s.Open)+len(f.saved.Usual)+len(f.saved.Open) == 0 && s.Users < 1 {
		return
	}
	data, err := json.Marshal(s)
	if err == nil {
		err = durable.WriteFile(filepath.Join(f.dir, FileName), data, 0o600)
	}
	if err != nil && !f.failing {
		f.log.Warn("cannot save the usual levels of traffic; check the state directory and its disk", "err", err)
	}
	f.failing = err != nil
	if err == nil {
		f.saved = s
	}
}
