package push

import (
	"crypto/rand"
	"strings"
)

// Lengths, in characters, of a node's epoch and of the user's tag that follows the epoch in a
// position with stored parts. Together they are the 16 that every release accepts as an epoch.
const (
	EpochLen = 10
	OwnerLen = 6
)

// NewEpoch returns a name for one start of a node: 50 random bits, so that nodes differ
// whatever their clocks say.
func NewEpoch() string { return strings.ToLower(rand.Text()[:EpochLen]) }
