package history

import "hash/maphash"

// A chunk has up to about 4,000 names, of which a filter wrongly reports 2 %.
const (
	filterBits   = 1 << 15
	filterProbes = 4
)

// filter is a Bloom filter of the users and message IDs in a chunk. It takes a sixteenth of the chunk's size.
type filter struct {
	bits [filterBits / 64]uint64
}

// unreachedName stands in a filter for the entries of the kind Unreached.
const unreachedName = "\x00unreached"

func newFilter(seed maphash.Seed, entries []byte) *filter {
	f := &filter{}
	for e := new(Entry); len(entries) > 0; {
		_, entries = e.decode(entries)
		if e.Flags&escaped != 0 {
			e.User, e.ID = unescape(e.User), unescape(e.ID)
		}
		f.add(maphash.Bytes(seed, e.User))
		f.add(maphash.Bytes(seed, e.ID))
		if e.Kind == Unreached {
			f.add(maphash.String(seed, unreachedName))
		}
	}
	return f
}

func (f *filter) add(hash uint64) {
	for range filterProbes {
		f.bits[hash%filterBits/64] |= 1 << (hash % 64)
		hash /= filterBits
	}
}

// mayHave returns the test for the filters of the chunks that may have a name.
func mayHave(seed maphash.Seed, name string) func(*filter) bool {
	whole := maphash.String(seed, name)
	return func(f *filter) bool {
		hash := whole
		for range filterProbes {
			if f.bits[hash%filterBits/64]&(1<<(hash%64)) == 0 {
				return false
			}
			hash /= filterBits
		}
		return true
	}
}
