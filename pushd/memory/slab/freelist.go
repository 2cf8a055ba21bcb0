package slab

// FreeList allocates the records of an array by index, starting at 1. Free records are linked through
// a field that the caller chooses. The zero value is an empty list.
type FreeList struct{ first, high, live uint32 }

// Take returns an unused index below limit, or 0 if there is none. next returns a record's link field.
func (f *FreeList) Take(limit int, next func(uint32) *uint32) uint32 {
	i := f.first
	switch {
	case i != 0:
		f.first = *next(i)
	case int(f.high)+1 < limit:
		f.high++
		i = f.high
	default:
		return 0
	}
	f.live++
	return i
}

// Give frees the record i, whose link field is next.
func (f *FreeList) Give(i uint32, next *uint32) {
	*next = f.first
	f.first = i
	f.live--
}

// Live returns the number of records in use.
func (f *FreeList) Live() uint32 { return f.live }

// High returns the highest index that was ever in use.
func (f *FreeList) High() uint32 { return f.high }
