package message

// Outcome says what became of a message to one user or group. It is a set of bits, so that the outcomes of several
// gateways combine with OR. The values are part of the protocol between nodes.
type Outcome uint8

// Absent is the Outcome without any bit: no gateway has a receiver.
const Absent Outcome = 0

// The bits of an Outcome.
const (
	Routed      Outcome = 1 << iota // a gateway has a connection, whose loop reports a delivery or a drop
	Kept                            // a gateway holds the message in a replay buffer
	Unreachable                     // a gateway that has or may have a receiver did not respond
	Unknown                         // a gateway could not track the message
	Duplicate                       // the owner or the store has seen the ID before
	Stored                          // the store has the message
	StoreFailed                     // the store did not confirm the message, but may have it
)
