// Package gobin reads what a probe needs from a Go executable: the tables that
// the runtime itself uses to print stacks, which strip cannot remove, and the
// bytes at which a breakpoint may be placed. It knows linux/amd64, linux/arm64 and the releases in Tested,
// and takes the layout of a later release from the program's debug information. It reads a file and touches no process.
package gobin

import (
	"bytes"
	"debug/buildinfo"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// sectionMax bounds what is read of one section, in bytes.
const sectionMax = 1 << 30

// Binary is a Go executable. It is static after Open.
type Binary struct {
	Version string // as in go1.26.8
	Path    string // of its main package
	PIE     bool   // is loaded at a base of the kernel's choice
	Layout  Layout

	arch        arch
	text, etext uint64 // addresses of the code of Go, as in the file
	tab         *lineTable
	code        section   // holds text
	loads       []segment // executable ones
	byName      map[string]int
}

type section struct {
	addr uint64
	data []byte
}

// from returns the bytes from an address on, nil if it is not inside.
func (s section) from(addr uint64) []byte {
	if addr < s.addr || addr-s.addr >= uint64(len(s.data)) {
		return nil
	}
	return s.data[addr-s.addr:]
}

type segment struct{ addr, off, size uint64 }

// Open reads an executable. Every error says why it cannot be probed.
func Open(r io.ReaderAt) (*Binary, error) {
	f, err := elf.NewFile(r)
	if err != nil {
		return nil, fmt.Errorf("not a Go program: it is not an ELF file: %w", err)
	}
	info, err := buildinfo.Read(withoutEmptySegments(r, f))
	if err != nil {
		return nil, fmt.Errorf("not a Go program: %w", err)
	}
	b := &Binary{Version: info.GoVersion, Path: info.Path, PIE: f.Type == elf.ET_DYN}
	b.arch, err = archOf(&f.FileHeader)
	if err != nil {
		return nil, err
	}
	b.Layout, err = layoutOf(f, b.Version)
	if err != nil {
		return nil, err
	}
	return b, b.read(f)
}

func (b *Binary) read(f *elf.File) error {
	for _, p := range f.Progs {
		if p.Type == elf.PT_LOAD && p.Flags&elf.PF_X != 0 {
			b.loads = append(b.loads, segment{p.Vaddr, p.Off, p.Filesz})
		}
	}
	raw, err := findLineTable(f, b.arch.quantum)
	if err != nil {
		return err
	}
	mod, err := readModule(f, b.Layout, relative(f, b.arch.relative), raw.addr)
	if err != nil {
		return err
	}
	b.text, b.etext = mod.text, mod.etext
	if b.code, err = holding(f, mod.text); err != nil {
		return err
	}
	funcdata, err := holding(f, mod.gofunc)
	if err != nil {
		return err
	}
	if b.tab, err = newLineTable(raw.data, funcdata.from(mod.gofunc)); err != nil {
		return err
	}
	b.byName = make(map[string]int, b.tab.n)
	for i := range b.tab.n {
		b.byName[b.tab.name(i)] = i
	}
	return nil
}

// module is what is taken of runtime.firstmoduledata. The start of the code comes from there, because section .text
// begins elsewhere in externally linked programs.
type module struct{ text, etext, gofunc uint64 }

// findLineTable returns .gopclntab. Before Go 1.26, an external linker merges it into .data.rel.ro of a position-independent program.
func findLineTable(f *elf.File, quantum uint8) (section, error) {
	s, err := named(f, ".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro")
	if err != nil {
		return section{}, err
	}
	header := append(binary.LittleEndian.AppendUint32(nil, lineMagic), 0, 0, quantum, 8)
	start := bytes.Index(s.data, header)
	if start < 0 {
		return section{}, errLines
	}
	return section{s.addr + uint64(start), s.data[start:]}, nil
}

// readModule finds the module data, which has its own section since Go 1.26.
func readModule(f *elf.File, l Layout, relocated map[uint64]uint64, lineTable uint64) (module, error) {
	s, err := named(f, ".go.module", ".noptrdata")
	if err != nil {
		return module{}, err
	}
	m, ok := findModule(s, l, relocated, lineTable)
	if !ok {
		return module{}, errors.New("the runtime's module data has an unknown layout: build the program with an unmodified Go release")
	}
	return m, nil
}

// findModule recognizes the module data by its first field, the address of the line table.
func findModule(s section, l Layout, relocated map[uint64]uint64, lineTable uint64) (module, bool) {
	size := uint64(max(l.MinPC, l.MaxPC, l.Text, l.EText, l.Gofunc)) + 8
	for start := uint64(0); start+size <= uint64(len(s.data)); start += 8 {
		at := func(field uint32) uint64 {
			off := start + uint64(field)
			if v, ok := relocated[s.addr+off]; ok {
				return v
			}
			return binary.LittleEndian.Uint64(s.data[off:])
		}
		if at(0) != lineTable {
			continue
		}
		m := module{at(l.Text), at(l.EText), at(l.Gofunc)}
		if low, high := at(l.MinPC), at(l.MaxPC); m.text != 0 && m.text <= low && low < high && high <= m.etext {
			return m, true
		}
	}
	return module{}, false
}

// relative returns the addends of relative relocations by address. In the place itself,
// some linkers leave zero, and GNU ld for arm64 leaves a wrong value.
func relative(f *elf.File, kind uint32) map[uint64]uint64 {
	s, err := named(f, ".rela.dyn", ".rela")
	if err != nil {
		return nil
	}
	const entry = 24
	out := map[uint64]uint64{}
	for d := s.data; len(d) >= entry; d = d[entry:] {
		if binary.LittleEndian.Uint32(d[8:]) == kind {
			out[binary.LittleEndian.Uint64(d)] = binary.LittleEndian.Uint64(d[16:])
		}
	}
	return out
}

func named(f *elf.File, names ...string) (section, error) {
	for _, n := range names {
		if s := f.Section(n); s != nil {
			return load(s)
		}
	}
	return section{}, fmt.Errorf("section %s is missing, although every Go program has it: a tool may have packed the binary or removed the section", names[0])
}

func holding(f *elf.File, addr uint64) (section, error) {
	for _, s := range f.Sections {
		if s.Flags&elf.SHF_ALLOC != 0 && s.Type == elf.SHT_PROGBITS && addr >= s.Addr && addr-s.Addr < s.Size {
			return load(s)
		}
	}
	return section{}, fmt.Errorf("no section contains address %#x", addr)
}

func load(s *elf.Section) (section, error) {
	if s.Size > sectionMax {
		return section{}, fmt.Errorf("section %s has %d bytes, which exceeds the limit of %d", s.Name, s.Size, sectionMax)
	}
	data, err := s.Data()
	if err != nil {
		return section{}, fmt.Errorf("section %s: %w", s.Name, err)
	}
	return section{s.Addr, data}, nil
}

// FileOffset is where the byte at an address lies in the file.
func (b *Binary) FileOffset(addr uint64) (uint64, bool) {
	for _, s := range b.loads {
		if addr >= s.addr && addr-s.addr < s.size {
			return addr - s.addr + s.off, true
		}
	}
	return 0, false
}

// Address is the reverse of FileOffset.
func (b *Binary) Address(off uint64) (uint64, bool) {
	for _, s := range b.loads {
		if off >= s.off && off-s.off < s.size {
			return off - s.off + s.addr, true
		}
	}
	return 0, false
}
