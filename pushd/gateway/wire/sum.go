package wire

import (
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// A position can also cover a client's groups and the broadcasts, by the sum of their positions. That sum takes the
// place of the epoch, together with a byte that stands for the epoch. The position thus keeps its form and its length.
// It begins with one of sumMarks, as no epoch does.

// SumMask has the bits of a sum that a position keeps.
const SumMask = 1<<40 - 1

const (
	sumMarks = "0189"
	restBits = 46 // what the other characters hold
)

func epochByte(epoch string) (b uint8) {
	for i := range len(epoch) {
		b = 37*b + epoch[i]
	}
	return b
}

// appendEpoch appends the epoch of a position with a sum, or without one if that is 0.
func appendEpoch(dst []byte, epoch string, sum uint64) []byte {
	if sum == 0 {
		return append(dst, epoch...)
	}
	v := uint64(epochByte(epoch))<<40 | sum&SumMask
	var text [push.EpochLen]byte
	text[0] = sumMarks[v>>restBits]
	v &= 1<<restBits - 1
	for i := len(text) - 1; i > 0; i-- {
		text[i] = base36[v%36]
		v /= 36
	}
	return append(dst, text[:]...)
}

// EpochWithSum returns Pos.Epoch for a node's position with a sum, or without one if that is 0.
func EpochWithSum(epoch string, sum uint64) string { return string(appendEpoch(nil, epoch, sum)) }

// SumOf returns the sum in a Pos.Epoch, or 0.
func SumOf(text string) uint64 {
	if len(text) != push.EpochLen {
		return 0
	}
	v, err := strconv.ParseUint(text[1:], 36, restBits)
	if err != nil || !strings.Contains(sumMarks, text[:1]) {
		return 0
	}
	return v & SumMask
}

// IsFrom reports whether a Pos.Epoch is from the node with an epoch. With a sum, it also says so for one in 256 others.
func IsFrom(text, epoch string) bool { return text == EpochWithSum(epoch, SumOf(text)) }
