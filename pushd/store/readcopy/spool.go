package readcopy

import (
	"os"

	"golang.org/x/sys/unix"
)

// spillBytes is how much of the tail's bodies stays on the heap.
const spillBytes = 256 << 10

// spool is a series of bytes that only grows. Its older part can be in a file without a name, which the kernel caches.
// A copy of a spool stays readable while the original grows. The file is closed by an erasure, or when the last copy is collected.
type spool struct {
	file    *os.File
	spilled int64
	recent  []byte // follows the file
}

func (s *spool) size() int64 { return s.spilled + int64(len(s.recent)) }

// readAt returns bytes that were appended in one piece.
func (s *spool) readAt(offset, n int64) ([]byte, error) {
	if offset >= s.spilled {
		return s.recent[offset-s.spilled:][:n:n], nil
	}
	b := make([]byte, n)
	_, err := s.file.ReadAt(b, offset)
	return b, err
}

// spill moves the recent bytes to a file on the disk of dir, if they are many. While that fails, they stay in memory.
func (s *spool) spill(dir string) {
	if len(s.recent) < spillBytes {
		return
	}
	if s.file == nil {
		file, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_RDWR, 0o600)
		if err != nil {
			return
		}
		s.file = file
	}
	if _, err := s.file.WriteAt(s.recent, s.spilled); err == nil {
		s.spilled, s.recent = s.size(), make([]byte, 0, spillBytes+spillBytes/4)
	}
}
