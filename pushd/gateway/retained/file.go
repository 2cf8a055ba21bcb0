package retained

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
)

// FileName is the name of a File in the state directory.
const FileName = "last-values"

// After its header, the file has a line for each change: the CRC-32 of a record of Value.Append in hex, a blank, and
// that record in base64. The stamps decide between the lines of one group.
const (
	headerPrefix = "pushfleet last values "
	header       = headerPrefix + "1\n"

	syncEvery = time.Second
	// wipeEvery limits how often deletions cause a rewrite.
	wipeEvery = 10 * time.Second
	// slackBytes is how much a file may grow beyond twice its size before it is rewritten.
	slackBytes = 1 << 20
)

// ErrBadExport refuses an import.
var ErrBadExport = errors.New("the text is not an export of last values")

// FileConfig is what NewFile needs.
type FileConfig struct {
	Path  string
	Log   *slog.Logger
	Table func() grouppolicy.Table
	// LatestDeletion changes when a back end has deleted messages.
	LatestDeletion func() int64
}

// File keeps the values of the groups with retain = "stored" on disk. A value is written before its message is
// confirmed, and synced within a second. The file exists only while there can be such groups. It is safe for
// concurrent use.
type File struct {
	FileConfig
	store *Store

	rewriting sync.Mutex // held by Rewrite, Close and each sync
	wiped     int64      // LatestDeletion at the last rewrite
	wipedAt   time.Time

	mu            sync.Mutex
	isOpen        bool
	out           *os.File // nil if there is no file
	missed        *[]byte  // during a rewrite: the lines that it may lack
	size, written int      // after the last rewrite, and since
	unsynced      bool
	failure       error // the file lacks a value until the next rewrite
}

// NewFile returns the file of a store, which must not be shared yet.
func NewFile(s *Store, c FileConfig) *File {
	s.file = &File{FileConfig: c, store: s}
	return s.file
}

func appendLine(dst []byte, v *Value) []byte {
	record := v.Append(nil)
	dst = fmt.Appendf(dst, "%08x ", crc32.ChecksumIEEE(record))
	return append(base64.StdEncoding.AppendEncode(dst, record), '\n')
}

// parse returns the records of a file, and the number of its damaged lines.
func parse(text []byte) (records [][]byte, damaged int, err error) {
	lines, known := bytes.CutPrefix(text, []byte(header))
	if !known && bytes.HasPrefix(text, []byte(headerPrefix)) {
		return nil, 0, errors.New("the last values have a newer format: use a newer release")
	}
	for line := range bytes.Lines(lines) {
		sum, encoded, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
		record, err := base64.StdEncoding.AppendDecode(nil, encoded)
		if err != nil || string(sum) != fmt.Sprintf("%08x", crc32.ChecksumIEEE(record)) {
			damaged++
			continue
		}
		records = append(records, record)
	}
	return records, damaged, nil
}

// Load adds the values on disk to the store. It skips damaged lines, whose values the other nodes still have.
func (f *File) Load() error {
	text, err := os.ReadFile(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the stored last values: %w", err)
	}
	records, damaged, err := parse(text)
	if err != nil {
		return fmt.Errorf("read %s: %w", f.Path, err)
	}
	if damaged > 0 {
		f.Log.Warn("skipping damaged lines among the stored last values", "file", f.Path, "lines", damaged)
	}
	return f.merge(records)
}

// merge takes only the newest record of each group, so that a value that has expired still hides the earlier ones.
func (f *File) merge(records [][]byte) error {
	newest := map[string]int64{}
	for _, record := range records {
		v, _, err := decode(record)
		if err != nil {
			return err
		}
		newest[v.Group] = max(newest[v.Group], v.Stamp)
	}
	for _, record := range records {
		if v, _, _ := decode(record); v.Stamp == newest[v.Group] {
			_, _ = f.store.Merge(record) // it was decoded above
		}
	}
	return nil
}

// Export returns the stored values in the format of the file, or nil if there are none.
func (f *File) Export() []byte {
	var lines []byte
	table, now := f.Table(), time.Now()
	for _, v := range f.store.All() {
		if v.expired(now) || !table.Find(v.Group).RetainStored {
			continue
		}
		if v.Tail != nil && f.store.Deleted != nil && f.store.Deleted(v.Tail, v.Stamp/1000) {
			v = &Value{Group: v.Group, Stamp: v.Stamp, Expires: v.Expires}
		}
		lines = appendLine(lines, v)
	}
	if lines == nil {
		return nil
	}
	return append([]byte(header), lines...)
}

// Import adds the values of an export, unless the store has newer ones. If a line is damaged, nothing changes.
func (f *File) Import(export []byte) error {
	records, damaged, err := parse(export)
	if err == nil && damaged == 0 {
		err = f.merge(records)
	}
	if err != nil || damaged > 0 {
		return errors.Join(ErrBadExport, err)
	}
	f.Rewrite()
	return f.Failure()
}

// append writes a value if its group's values are stored. f may be nil.
func (f *File) append(v *Value) {
	if f == nil || !f.Table().Find(v.Group).RetainStored {
		return
	}
	line := appendLine(nil, v)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.missed != nil {
		*f.missed = append(*f.missed, line...)
	}
	f.write(line)
}

// write needs f.mu.
func (f *File) write(lines []byte) {
	if f.out == nil || len(lines) == 0 {
		return
	}
	if _, err := f.out.Write(lines); err != nil {
		f.fail(err)
	}
	f.written += len(lines)
	f.unsynced = true
}

// fail needs f.mu.
func (f *File) fail(err error) {
	if f.failure == nil {
		f.Log.Error("cannot store last values; retrying", "err", err)
	}
	f.failure = err
}

// Failure returns why the file may lack a value, or nil.
func (f *File) Failure() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failure
}

// Open begins to write. Only one process may have the file open.
func (f *File) Open() {
	f.mu.Lock()
	f.isOpen = true
	f.mu.Unlock()
	f.Rewrite()
}

// Rewrite replaces the file by the current values. Call it when the policies have changed.
func (f *File) Rewrite() {
	f.rewriting.Lock()
	defer f.rewriting.Unlock()
	var missed []byte
	f.mu.Lock()
	isOpen := f.isOpen
	if isOpen {
		f.missed = &missed
	}
	f.mu.Unlock()
	if !isOpen {
		return
	}
	f.wiped, f.wipedAt = f.LatestDeletion(), time.Now()
	out, size, err := f.create()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.missed = nil
	if err != nil {
		f.fail(err)
		return
	}
	_ = f.out.Close() // the file has been replaced, or is nil
	f.out, f.size, f.written, f.failure = out, size, 0, nil
	f.write(missed)
}

// create returns no file if no group stores its values.
func (f *File) create() (out *os.File, size int, err error) {
	if !f.Table().StoresLastValues() {
		if err := os.Remove(f.Path); !errors.Is(err, fs.ErrNotExist) {
			return nil, 0, err
		}
		return nil, 0, nil
	}
	text := f.Export()
	if text == nil {
		text = []byte(header)
	}
	if err := durable.WriteFile(f.Path, text, 0o600); err != nil {
		return nil, 0, err
	}
	out, err = os.OpenFile(f.Path, os.O_WRONLY|os.O_APPEND, 0)
	return out, len(text), err
}

// Run syncs and compacts the file until stop is closed.
func (f *File) Run(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-pulse.After(syncEvery):
		}
		if f.sync() {
			f.Rewrite()
		}
	}
}

// sync reports whether a rewrite is due.
func (f *File) sync() (rewrite bool) {
	f.rewriting.Lock()
	defer f.rewriting.Unlock()
	f.mu.Lock()
	out, unsynced := f.out, f.unsynced
	f.unsynced = false
	f.mu.Unlock()
	var err error
	if out != nil && unsynced {
		err = out.Sync()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil {
		f.fail(err)
	}
	mayHaveDeleted := out != nil && f.LatestDeletion() != f.wiped && time.Since(f.wipedAt) >= wipeEvery
	return f.failure != nil || f.written > f.size+slackBytes || mayHaveDeleted
}

// Close syncs the file, and stops writing.
func (f *File) Close() {
	if f.sync() {
		f.Rewrite()
	}
	f.rewriting.Lock()
	defer f.rewriting.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = f.out.Close() // it was synced, or is nil
	f.isOpen, f.out = false, nil
}
