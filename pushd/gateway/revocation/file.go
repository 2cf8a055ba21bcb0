package revocation

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
)

// FileName is the name of the record in a state directory.
const FileName = "revocations"

// ErrDisk marks a change that is in force, but that the node could not write to its disk.
var ErrDisk = errors.New("the change is not on this node's disk")

const (
	headerPrefix = "pushfleet revocations "

	compactEvery = 10 * time.Minute // if entries were dropped, because the file still names their users
	slackLines   = 10_000           // replaced entries that the file may have, beyond one for each entry
)

// Format is the highest Entry.Format.
const Format = 2

// Format returns the first version of the record in which the entry has an effect. The file has the highest version of
// its entries, so that a release which would ignore one of them refuses to start.
func (e Entry) Format() int32 {
	if _, isEdit := e.editedID(); isEdit || e.Subject == erasedPrefixSubject {
		return 2
	}
	return 1
}

func headerOf(format int32) string { return fmt.Sprintf("%s%d\n", headerPrefix, format) }

// file is a log of entries. During a live upgrade two processes use it, so a writer takes a lock and first reads
// what the other process has appended.
type file struct {
	failure atomic.Pointer[error] // of the last write; nil after a success

	mu        sync.Mutex
	open      *os.File // keeps the file's identity from being reused; nil while there is no file
	read      int64    // bytes of whole lines
	lines     int64
	format    int32 // of the header
	compacted time.Time
}

// Refresh reads the entries that another process has written since the last call.
func (r *Record) Refresh() error {
	if r.config.Path == "" {
		return nil
	}
	r.file.mu.Lock()
	defer r.file.mu.Unlock()
	if err := r.readOn(); err != nil {
		return fmt.Errorf("read the revocations in %s: %w", r.config.Path, err)
	}
	r.dropErasedPrefixes()
	return nil
}

// reopen follows a replacement or deletion of the file.
func (f *file) reopen(path string) error {
	named, err := os.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if f.open != nil && err == nil {
		if opened, err := f.open.Stat(); err == nil && os.SameFile(named, opened) && opened.Size() >= f.read {
			return nil
		}
	}
	f.close()
	if err != nil {
		return nil
	}
	f.open, err = os.Open(path)
	return err
}

func (f *file) close() {
	if f.open != nil {
		_ = f.open.Close() // it was only read
	}
	f.open, f.read, f.lines = nil, 0, 0
}

// readOn leaves an incomplete last line, which a crash has torn or another process is still writing.
func (r *Record) readOn() error {
	f := &r.file
	if err := f.reopen(r.config.Path); err != nil || f.open == nil {
		return err
	}
	in := bufio.NewReader(io.NewSectionReader(f.open, f.read, 1<<62))
	damaged := 0
	for {
		line, err := in.ReadBytes('\n')
		if err != nil {
			if damaged > 0 {
				r.config.Log.Error("some revocations on disk are damaged; the node copies them from other nodes, and without any you must repeat them", "file", r.config.Path, "lines", damaged)
			}
			if err == io.EOF {
				return nil
			}
			return err
		}
		e, ok := ParseLine(line)
		switch {
		case ok:
			r.load(e)
		case string(line) == headerOf(1):
			f.format = 1
		case string(line) == headerOf(Format):
			f.format = Format
		case f.read == 0 && strings.HasPrefix(string(line), headerPrefix):
			return errors.New("a later release has written the file: install that release again")
		default:
			damaged++
		}
		f.read += int64(len(line))
		f.lines++
	}
}

func (r *Record) load(e Entry) {
	r.mu.Lock()
	news := r.put(e)
	r.dropped = r.dropped || !news
	r.mu.Unlock()
	if news && r.Copied != nil {
		r.Copied(e)
	}
}

// Sync returns when all entries that the record had before the call are on disk. Concurrent calls share their writes.
func (r *Record) Sync() error { return r.save(false) }

// Compact is Sync, and also rids the file of the entries that have expired or were erased.
func (r *Record) Compact() error { return r.save(true) }

func (r *Record) save(compact bool) error {
	r.dropErasedPrefixes()
	if r.config.Path == "" {
		return nil
	}
	f := &r.file
	f.mu.Lock()
	defer f.mu.Unlock()
	r.mu.Lock()
	entries := r.unsaved
	compact = compact && r.dropped || f.failure.Load() != nil // after a failed sync, nothing is known about the file
	r.unsaved = nil
	r.dropped = r.dropped && !compact
	r.mu.Unlock()
	if len(entries) == 0 && !compact {
		return nil
	}
	if err := r.write(entries, compact); err != nil {
		err = fmt.Errorf("write the revocations to %s: %w", r.config.Path, err)
		f.failure.Store(&err)
		return err
	}
	f.failure.Store(nil)
	return nil
}

func (r *Record) write(entries []Entry, compact bool) error {
	f := &r.file
	lock, err := lockBeside(r.config.Path)
	if err != nil {
		return err
	}
	defer lock.Close()
	defer syscall.Flock(int(lock.Fd()), syscall.LOCK_UN) // a child process may have a copy of the descriptor
	if err := r.readOn(); err != nil {
		return err
	}
	if compact || f.read == 0 || f.format < r.format.Load() || f.lines > 2*r.count.Load()+slackLines {
		return r.rewrite()
	}
	var text []byte
	for i := range entries {
		text = entries[i].AppendLine(text)
	}
	out, err := os.OpenFile(r.config.Path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = out.WriteAt(text, f.read) // over a torn line; its rest has no newline, and is overwritten in turn
	if err = errors.Join(err, out.Sync(), out.Close()); err != nil {
		return err
	}
	f.read += int64(len(text))
	f.lines += int64(len(entries))
	return nil
}

func lockBeside(path string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(path+".lock", os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		_ = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX) // a file system without locks still takes the write
	}
	return lock, err
}

// rewrite replaces the file with the present entries.
func (r *Record) rewrite() error {
	f := &r.file
	format, lines := r.format.Load(), r.Len()
	err := durable.Write(r.config.Path, 0o600, func(w io.Writer) error {
		if _, err := io.WriteString(w, headerOf(format)); err != nil {
			return err
		}
		return r.Export(w)
	})
	if err != nil {
		return err
	}
	if err := f.reopen(r.config.Path); err != nil {
		return err
	}
	info, err := f.open.Stat()
	if err != nil {
		return err
	}
	f.read, f.lines, f.format, f.compacted = info.Size(), 1+lines, format, time.Now()
	return nil
}

// Failure returns why the last write has failed, or nil.
func (r *Record) Failure() error {
	if err := r.file.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Run saves the entries of other nodes and drops expired entries, until stop is closed. It then closes the file.
func (r *Record) Run(stop <-chan struct{}) {
	for stopped := false; !stopped; {
		select {
		case <-stop:
			stopped = true
		case <-pulse.After(time.Second):
		}
		r.Sweep()
		_ = r.Refresh() // the next write reports an unreadable file
		_ = r.save(!stopped && r.file.compactionDue())
	}
	r.file.mu.Lock()
	defer r.file.mu.Unlock()
	r.file.close()
}

func (f *file) compactionDue() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.compacted) > compactEvery
}
