package gobin

import (
	"debug/elf"
	"encoding/binary"
	"io"
	"math"
)

// withoutEmptySegments returns a view of the file in which no address belongs to an empty segment. Package buildinfo
// takes an empty segment at address 0, such as GNU_STACK, to contain every address. Go's linker lists those segments
// last, but packagers who run patchelf sort them to the front.
func withoutEmptySegments(r io.ReaderAt, f *elf.File) io.ReaderAt {
	var h elf.Header64
	if f.Class != elf.ELFCLASS64 || binary.Read(io.NewSectionReader(r, 0, int64(binary.Size(h))), f.ByteOrder, &h) != nil {
		return r // Open refuses such a file
	}
	const addressOffset = 16 // in a program header
	for i, p := range f.Progs {
		if p.Vaddr == 0 && p.Filesz == 0 {
			r = overlay{r, int64(h.Phoff) + int64(i)*int64(h.Phentsize) + addressOffset, binary.LittleEndian.AppendUint64(nil, math.MaxUint64)}
		}
	}
	return r
}

// overlay reads data in place of the bytes at an offset.
type overlay struct {
	io.ReaderAt
	offset int64
	data   []byte
}

func (o overlay) ReadAt(p []byte, off int64) (int, error) {
	n, err := o.ReaderAt.ReadAt(p, off)
	if from, to := max(o.offset, off), min(o.offset+int64(len(o.data)), off+int64(n)); from < to {
		copy(p[from-off:to-off], o.data[from-o.offset:])
	}
	return n, err
}
