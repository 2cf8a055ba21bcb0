package router

import "github.com/pushfleet/pushfleet/pushd/gateway/nametable"

// indexes numbers the groups that have members. The low bits of an index are its place in rows, and a number whose place
// is taken is skipped. So finding the row of an index needs no search.
type indexes struct {
	rows   []nametable.Row // at most half full; mask says how much is in use
	mask   uint32
	last   uint32
	groups []group // by row
}

// row returns 0 unless a group with members has the index.
func (x *indexes) row(index uint32) nametable.Row {
	if row := x.rows[index&x.mask]; x.groups[row].index == index {
		return row
	}
	return 0
}

// add returns an index for a row. count includes the new group.
func (x *indexes) add(row nametable.Row, count int64) uint32 {
	if 2*count > int64(x.mask)+1 {
		x.grow()
	}
	x.last++
	for x.last == 0 || x.rows[x.last&x.mask] != 0 {
		x.last++
	}
	x.rows[x.last&x.mask] = row
	return x.last
}

func (x *indexes) grow() {
	size := x.mask + 1
	for at, row := range x.rows[:size] {
		if x.groups[row].index&size != 0 {
			x.rows[uint32(at)+size] = row
			x.rows[at] = 0
		}
	}
	x.mask = 2*size - 1
}

func (x *indexes) remove(index uint32) { x.rows[index&x.mask] = 0 }
