package gobin

import (
	"debug/dwarf"
	"debug/elf"
	"fmt"
	"go/version"
	"math"
	"strings"
)

// The Go releases whose tables and calling conventions this package knows.
// Run scripts/test-go-releases.sh before you extend the range.
const (
	oldest = "go1.23"
	newest = "go1.26"

	// Tested names the supported releases, for messages.
	Tested = oldest + " to " + newest
)

// release turns "go1.26.8 X:experiment" into "go1.26". It returns "" for a development build.
func release(v string) string {
	v, _, _ = strings.Cut(v, " ")
	return version.Lang(v)
}

func known(v string) bool {
	return version.Compare(release(v), oldest) >= 0 && version.Compare(release(v), newest) <= 0
}

// Offsets are the positions, in bytes, of the runtime's fields that probes read.
type Offsets struct {
	Goid                                           uint32 // in runtime.g
	LastHeapGoal, HeapLive, HeapMarked, AssistTime uint32 // in runtime.gcControllerState
}

// Offsets reads the offsets from the binary's DWARF data. For a stripped binary, it returns those
// of the official release. The file that was given to Open must still be open.
func (b *Binary) Offsets() (Offsets, error) { return b.offsets() }

func releaseOffsets(v string) Offsets {
	o := Offsets{Goid: 152, LastHeapGoal: 96, HeapLive: 104, HeapMarked: 152, AssistTime: 192}
	if version.Compare(release(v), "go1.25") < 0 {
		o.Goid = 160
	}
	return o
}

// readOffsets replaces the offsets in o with those in the DWARF data. That data may describe only a program's C code.
func readOffsets(f *elf.File, o Offsets) (Offsets, error) {
	if f.Section(".debug_info") == nil {
		return o, nil
	}
	data, err := f.DWARF()
	if err != nil {
		return o, fmt.Errorf("read the program's DWARF data: %w", err)
	}
	structs := map[string]map[string]*uint32{
		"runtime.g":                 {"goid": &o.Goid},
		"runtime.gcControllerState": {"lastHeapGoal": &o.LastHeapGoal, "heapLive": &o.HeapLive, "heapMarked": &o.HeapMarked, "assistTime": &o.AssistTime},
	}
	entries := data.Reader()
	for len(structs) > 0 {
		e, err := entries.Next()
		if err != nil {
			return o, fmt.Errorf("read the program's DWARF data: %w", err)
		}
		if e == nil {
			break
		}
		name, _ := e.Val(dwarf.AttrName).(string)
		switch {
		case e.Tag == dwarf.TagCompileUnit && name == "runtime": // the linker puts all types there
		case e.Tag == dwarf.TagStructType && structs[name] != nil:
			if err := readFields(entries, structs[name]); err != nil {
				return o, fmt.Errorf("%s: %w; build the program with an unmodified Go release", name, err)
			}
			delete(structs, name)
		default:
			entries.SkipChildren()
		}
	}
	return o, nil
}

// readFields reads the members of one struct, and returns an error unless it finds all wanted fields.
func readFields(entries *dwarf.Reader, wanted map[string]*uint32) error {
	for {
		e, err := entries.Next()
		if err != nil {
			return err
		}
		if e == nil || e.Tag == 0 {
			break
		}
		name, _ := e.Val(dwarf.AttrName).(string)
		offset, ok := e.Val(dwarf.AttrDataMemberLoc).(int64)
		if ok && wanted[name] != nil && offset >= 0 && offset <= math.MaxUint32 {
			*wanted[name] = uint32(offset)
			delete(wanted, name)
		}
	}
	if len(wanted) > 0 {
		return fmt.Errorf("%d of the fields that probes read are missing", len(wanted))
	}
	return nil
}
