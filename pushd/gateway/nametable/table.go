// Package nametable gives each user or group of a node one record, outside the Go heap and without pointers.
//
// The table maps a name to a row. The members of a group (package router) and its log (package recent) are columns of
// that row. Each of these parts holds the row for as long as it needs it, and guards its column with a lock of its own.
// A part that calls Find under that lock, and then sees its own column in use, has the right row: the row cannot be
// freed while the part holds it.
//
// A row with a name of up to 64 bytes takes about 85 bytes, without its columns.
package nametable

import (
	"errors"
	"hash/maphash"
	"sync"

	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Row is the index of a name in the columns. 0 is none, and its elements stay zero.
type Row uint32

// RowsMax limits the names in a table.
const RowsMax = 1 << 24

// Only address space is reserved for these.
const (
	bytesPerRow = 1400 // for the index and all columns, of which one has an element for each event loop
	nameSpace   = RowsMax * 256
)

// Table is the rows of a node. It is safe for concurrent use, and calls nothing while it holds its lock.
type Table struct {
	seed    maphash.Seed // per table, so that nobody can aim names at one slot
	mapping *slab.Mapping

	mu    sync.RWMutex
	slots []slot // open addressing with linear probing, at most three quarters full; mask says how much is in use
	mask  uint32
	rows  []record
	free  slab.FreeList
	names *slab.Blocks
}

type slot struct {
	hash uint32
	row  Row // 0 if the slot is empty
}

// record has 8 bytes.
type record struct {
	name    uint32 // a slab.Ref; links the free rows
	length  uint8
	holders uint8
}

// New returns an empty table. label names its memory.
func New(label string) (*Table, error) {
	mapping, err := slab.Map(label, RowsMax*bytesPerRow)
	if err != nil {
		return nil, err
	}
	names, err := slab.NewBlocks(label+"-names", nameSpace)
	if err != nil {
		return nil, errors.Join(err, mapping.Close())
	}
	return &Table{seed: maphash.MakeSeed(), mapping: mapping, names: names, mask: 15,
		slots: slab.Take[slot](mapping, 2*RowsMax), rows: slab.Take[record](mapping, RowsMax)}, nil
}

// Column returns n zeroed values for each row. T must have no pointers. Call it before the table is shared.
func Column[T any](t *Table, n int) []T { return slab.Take[T](t.mapping, int64(n)*RowsMax) }

// Close frees the table and all columns.
func (t *Table) Close() error { return errors.Join(t.names.Close(), t.mapping.Close()) }

// MemoryBytes returns the size of the table and its columns in memory.
func (t *Table) MemoryBytes() int64 {
	used, _ := t.mapping.Used() // fails only after Close
	t.mu.RLock()
	defer t.mu.RUnlock()
	return used + t.names.Used()
}

// Len returns the number of rows that some part holds.
func (t *Table) Len() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return int(t.free.Live())
}

// High returns the highest row that was ever in use.
func (t *Table) High() Row {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return Row(t.free.High())
}

func (t *Table) hash(name []byte) uint32 { return uint32(maphash.Bytes(t.seed, name)) }

func (t *Table) nameOf(row Row) []byte {
	r := &t.rows[row]
	return t.names.Bytes(slab.Ref(r.name), int(r.length))
}

// probe returns the slot of a name, or the empty slot where it belongs.
func (t *Table) probe(hash uint32, name []byte) uint32 {
	at := hash & t.mask
	for s := t.slots[at]; s.row != 0 && (s.hash != hash || string(t.nameOf(s.row)) != string(name)); s = t.slots[at] {
		at = (at + 1) & t.mask
	}
	return at
}

// Find returns the row of a name, or 0.
func (t *Table) Find(name []byte) Row {
	hash := t.hash(name)
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.slots[t.probe(hash, name)].row
}

// Name returns the name of a row that the caller holds.
func (t *Table) Name(row Row) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return string(t.nameOf(row))
}

// Hold returns the row of a name, and creates it if necessary. It returns 0 if the table is full. The name has at
// most 255 bytes. A part holds a row once, and clears its column before it calls Release.
func (t *Table) Hold(name []byte) Row {
	hash := t.hash(name)
	t.mu.Lock()
	defer t.mu.Unlock()
	row := t.slots[t.probe(hash, name)].row
	if row == 0 {
		row = t.insert(hash, name)
	}
	if row != 0 {
		t.rows[row].holders++
	}
	return row
}

func (t *Table) insert(hash uint32, name []byte) Row {
	if len(name) > 255 {
		return 0
	}
	block, ok := t.names.Alloc(len(name))
	if !ok {
		return 0
	}
	row := Row(t.free.Take(len(t.rows), func(i uint32) *uint32 { return &t.rows[i].name }))
	if row == 0 {
		t.names.Free(block)
		return 0
	}
	t.rows[row] = record{name: uint32(block), length: uint8(len(name))}
	copy(t.nameOf(row), name)
	if t.free.Live() > (t.mask+1)/4*3 {
		t.grow()
	}
	t.place(slot{hash, row})
	return row
}

func (t *Table) place(s slot) {
	at := s.hash & t.mask
	for t.slots[at].row != 0 {
		at = (at + 1) & t.mask
	}
	t.slots[at] = s
}

func (t *Table) grow() {
	used := t.slots[:t.mask+1]
	old := append([]slot(nil), used...)
	clear(used)
	t.mask = 2*t.mask + 1
	for _, s := range old {
		if s.row != 0 {
			t.place(s)
		}
	}
}

// Release undoes Hold. The last holder frees the row.
func (t *Table) Release(row Row) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := &t.rows[row]
	r.holders--
	if r.holders > 0 {
		return
	}
	name := t.nameOf(row)
	t.vacate(t.probe(t.hash(name), name))
	t.names.Free(slab.Ref(r.name))
	t.free.Give(uint32(row), &r.name)
}

// vacate empties a slot, and places the slots of its run again, so that no search ends too early.
func (t *Table) vacate(at uint32) {
	t.slots[at] = slot{}
	for at = (at + 1) & t.mask; t.slots[at].row != 0; at = (at + 1) & t.mask {
		moved := t.slots[at]
		t.slots[at] = slot{}
		t.place(moved)
	}
}
