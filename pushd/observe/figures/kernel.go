package figures

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
)

// source is one file of the kernel and the figures it holds.
type source struct {
	path    string // below the root
	figures []Figure
	// parse puts the numbers of a text into v, which holds Missing for each
	// figure.
	parse func(text []byte, v []int64)
	base  uint64 // of the numbers

	file *os.File // kept open: opening costs more than reading
	why  string   // it cannot be read; "" if it can
}

// textMax bounds the text of one file, in bytes; the rest is not looked at.
// /proc/stat of a machine with 1,000 cores and as many interrupts fits.
const textMax = 1 << 20

// open opens the file, if it can be.
func (s *source) open(root string) {
	f, err := os.Open(root + "/" + s.path)
	if err != nil {
		s.why = reason(err)
		return
	}
	s.file, s.why = f, ""
}

// read puts the file's numbers into v. buf is grown when the text is longer.
func (s *source) read(buf *[]byte, v []int64) {
	for i := range v {
		v[i] = record.Missing
	}
	if s.file == nil {
		return
	}
	n := 0
	for n < textMax {
		if n == len(*buf) {
			*buf = append(*buf, make([]byte, max(len(*buf), 8<<10))...)
		}
		m, err := s.file.ReadAt((*buf)[n:], int64(n))
		n += m
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			s.why = reason(err)
			return
		}
	}
	s.why = ""
	s.parse((*buf)[:n], v)
}

func (s *source) close() {
	if s.file != nil {
		s.file.Close() // only read from
		s.file = nil
	}
}

// reason says in words why a file is not there for us.
func reason(err error) string {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "the kernel does not have it, or it is hidden (ProcSubset=pid)"
	case errors.Is(err, fs.ErrPermission):
		return "permission denied (ProtectProc, or a container)"
	case errors.Is(err, syscall.EOPNOTSUPP):
		return "it is switched off in the kernel"
	}
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err.Error()
	}
	return err.Error()
}

// kernel is a figure that a source reads; scale is what one of the kernel's
// numbers is worth in unit.
func kernel(name, metric, unit string, kind record.Kind, scale float64, help string) Figure {
	return Figure{Field: record.Field{Name: name, Unit: unit, Kind: kind, Scale: scale, Help: help}, Metric: metric}
}

// disks returns what tells disks from their parts and from layers over them,
// as of now.
func disks(dir string) func([]byte) bool {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return func([]byte) bool { return false }
	}
	var names []string
	for _, e := range entries {
		layer := slices.ContainsFunc([]string{"loop", "ram", "zram", "dm-", "md", "sr", "fd"}, func(p string) bool {
			return bytes.HasPrefix([]byte(e.Name()), []byte(p))
		})
		if !layer {
			names = append(names, e.Name())
		}
	}
	return func(name []byte) bool {
		for _, n := range names {
			if string(name) == n {
				return true
			}
		}
		return false
	}
}
