package routing

import (
	"math/bits"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// subscribers says which gateways have subscribed to the names of one partition. It is sorted by key. The keys are
// evenly spread, so a search can compute where to begin, and reads less memory than a lookup in a Go map.
type subscribers []subscriber

type subscriber struct {
	key       uint64
	gateway   slot
	onlyHolds bool // the gateway is a standby, and has no receiver
}

// keyOf gives each name its own key. The names themselves are not evenly spread, because their high bits are flags.
func keyOf(name partition.Name) uint64 { return uint64(name) * 0x9e3779b97f4a7c15 }

// guess returns an index that is near the entries of a key. s must not be empty.
func (s subscribers) guess(key uint64) int {
	i, _ := bits.Mul64(key, uint64(len(s)))
	return int(i)
}

// search returns the range of a key's entries, which is empty at the place where they belong if there are none.
func (s subscribers) search(key uint64) (from, to int) {
	from = s.guess(key)
	for from > 0 && s[from-1].key >= key {
		from--
	}
	for from < len(s) && s[from].key < key {
		from++
	}
	for to = from; to < len(s) && s[to].key == key; {
		to++
	}
	return from, to
}

// of returns a name's entries, which are valid until the next change.
func (s subscribers) of(name partition.Name) []subscriber {
	from, to := s.search(keyOf(name))
	return s[from:to]
}

func indexOf(entries []subscriber, gateway slot) int {
	return slices.IndexFunc(entries, func(entry subscriber) bool { return entry.gateway == gateway })
}

// find returns nil if a gateway has not subscribed to a name. The result is valid until the next change.
func (s subscribers) find(name partition.Name, gateway slot) *subscriber {
	entries := s.of(name)
	if i := indexOf(entries, gateway); i >= 0 {
		return &entries[i]
	}
	return nil
}

// add returns the change in the number of names.
func (s *subscribers) add(name partition.Name, gateway slot) (names int) {
	entry := subscriber{key: keyOf(name), gateway: gateway}
	from, to := s.search(entry.key)
	if i := indexOf((*s)[from:to], gateway); i >= 0 {
		(*s)[from+i] = entry
	} else {
		*s = slices.Insert(*s, to, entry)
	}
	if from == to {
		return 1
	}
	return 0
}

// remove returns the change in the number of names.
func (s *subscribers) remove(name partition.Name, gateway slot) (names int) {
	entry := subscriber{key: keyOf(name), gateway: gateway}
	from, to := s.search(entry.key)
	i := indexOf((*s)[from:to], gateway)
	if i < 0 {
		return 0
	}
	*s = slices.Delete(*s, from+i, from+i+1)
	if to-from == 1 {
		return -1
	}
	return 0
}

// removeGateway returns the change in the number of names.
func (s *subscribers) removeGateway(gateway slot) (names int) {
	before := s.names()
	*s = slices.DeleteFunc(*s, func(entry subscriber) bool { return entry.gateway == gateway })
	return s.names() - before
}

func (s subscribers) names() (n int) {
	for i := range s {
		if i == 0 || s[i].key != s[i-1].key {
			n++
		}
	}
	return n
}
