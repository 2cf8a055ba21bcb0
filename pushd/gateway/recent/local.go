package recent

import "math/rand/v2"

// A local message is published for one gateway only, so that gateway's positions differ from then on. To limit the harm,
// such a message moves the position only by a small step. A log without local messages of its own then takes a nearby
// position for the same set of the fleet's messages.
//
// A log with a local message accepts only exact positions, because a client with a nearby position may have missed that
// message. If another gateway knows the position, the log adopts that gateway's positions. A user's position is too short
// for this, so it is always exact.

// Local is the mark of a message that the other gateways do not get.
const Local = 0

const (
	localStepMax = 1 << 22 // two gateways rarely take the same step
	nearMax      = 1 << 33 // about 4,000 steps; an unrelated position is as near once in a billion times
)

func localStep() Position { return 1 + rand.N[Position](localStepMax) }

// near reports whether two positions differ only by local messages.
func (p Position) near(other Position) bool { return p-other+nearMax < 2*nearMax }

// forgetLocal is called when the log adopts another gateway's positions. A client can still be owed a recent local message.
func (l locked) forgetLocal() {
	if l.age(l.localAt) >= l.set.TTL.Get() {
		l.localAt = 0
	}
}
