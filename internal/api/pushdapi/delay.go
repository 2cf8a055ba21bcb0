package pushdapi

// Delay says where messages that were late when they reached a node have spent most of their time.
// It describes the slowest such message of the last few seconds.
type Delay struct {
	Stage   string  `json:"stage"`
	From    string  `json:"from"`         // the node at which the stage begins
	To      string  `json:"to,omitempty"` // the node at which it ends, for StageOwner and StageLink
	Seconds float64 `json:"seconds"`      // the message's age on arrival
	// Late messages have been arriving for ForSeconds, and the last one came AgoSeconds ago.
	ForSeconds float64 `json:"for_seconds"`
	AgoSeconds float64 `json:"ago_seconds"`
}

// The stages of a message's way to the node of its receiver.
const (
	StageEntry = "entry" // in the node that accepted the message
	StageOwner = "owner" // from there until the owner of the user or group has handled it
	StageLink  = "link"  // on the link to this node
	StageStore = "store" // through the message store
)

// Where names the stage in words that can follow a verb, such as "wait".
func (d *Delay) Where() string {
	switch d.Stage {
	case StageEntry:
		return "on " + d.From + ", the node that accepted them"
	case StageOwner:
		return "at their owner " + d.To + ", or on the link to it from " + d.From
	case StageLink:
		return "on the link from " + d.From + " to " + d.To
	case StageStore:
		return "in the message store"
	}
	return "on their way to this node"
}

// WatchedTransit is the age that a connection's messages had when they reached its node.
type WatchedTransit struct {
	Messages    uint64  `json:"messages"` // that came from another node or through the store
	MeanSeconds float64 `json:"mean_seconds"`
	MaxSeconds  float64 `json:"max_seconds"`
	Delay       *Delay  `json:"delay,omitempty"` // of the node, when the slowest of them was seen
}

// OwnLatency is the part of Latency that messages spend on this node.
func (s *Stats) OwnLatency() Quantiles {
	if s.LocalLatency != nil {
		return *s.LocalLatency
	}
	return s.Latency
}
