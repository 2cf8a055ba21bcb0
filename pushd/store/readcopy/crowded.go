package readcopy

import (
	"math"
	"slices"
)

// manyMessages stands for all higher counts too.
const manyMessages = math.MaxUint8

// count sets the field counts. Only the first call reads the file.
func (s *segment) count(buffer *[]byte) error {
	if s.counts.Load() != nil {
		return nil
	}
	file, err := s.readAll(buffer)
	if err != nil {
		return err
	}
	counts := make([]uint8, 0, len(s.index))
	err = s.eachBlock(file, func(b *block) error {
		counts = append(counts, uint8(min(len(b.entries), manyMessages)))
		return nil
	})
	if err == nil {
		s.counts.Store(&counts)
	}
	return err
}

// crowdedHashes returns the hashes of all subjects with more than keep messages, and maybe of a few others. It reads
// no file, so the segments must have been counted. It adds up one bucket at a time, which needs little memory.
func crowdedHashes(segments []*segment, head *batch, keep int) map[uint32]bool {
	crowded, sums := map[uint32]bool{}, map[uint32]int{}
	add := func(key uint64, count uint8) {
		hash := uint32(key >> 32)
		sums[hash] += int(count)
		if count == manyMessages || sums[hash] > keep {
			crowded[hash] = true
		}
	}
	keys := slices.Sorted(slices.Values(head.keys))
	for bucket := range uint64(bucketCount) {
		clear(sums)
		for len(keys) > 0 && keys[0]>>32>>bucketShift == bucket {
			add(keys[0], 1)
			keys = keys[1:]
		}
		for _, s := range segments {
			counts := *s.counts.Load()
			for i := s.buckets[bucket]; i < s.buckets[bucket+1]; i++ {
				add(s.index[i], counts[i])
			}
		}
	}
	return crowded
}
