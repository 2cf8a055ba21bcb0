// Package why judges who holds a connection back: the client, the network, the
// publisher, the node, or the way through the fleet. It takes evidence and gives a ranked verdict, and asks
// nobody. Nodes explain a connection with it, and so does pushctl, which may
// have probed the node as well.
package why

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Evidence is what is known of a connection over a time. What is not known is
// nil and counts neither for nor against anybody.
type Evidence struct {
	Seen  *pushdapi.Watched
	Locks *Locks // seen by a probe of the node's process
	Sched *Sched
	GC    *GC
	// Stored counts the messages for the user that have been in the store for a second without reaching the node.
	Stored int64
	// Incident is an open incident that may concern the connection.
	Incident *pushdapi.Incident
	// Missing is evidence that could not be had.
	Missing []Missing
}

// Locks are waits for the node's locks while the connection was watched.
type Locks struct {
	Seconds float64 `json:"seconds"` // watched; it may be less than asked for
	Loops   float64 `json:"loops"`   // seconds that loops waited, all together
	Sites   []Lock  `json:"sites"`   // those of loops first, then by time
}

// Lock is a line that waits for a lock.
type Lock struct {
	Func   string  `json:"func"`
	Place  string  `json:"place,omitempty"` // file:line
	Count  uint64  `json:"count"`
	Total  float64 `json:"total_seconds"`
	P99    float64 `json:"p99_seconds"`
	OnLoop bool    `json:"on_loop"`
}

// Sched is how the threads of the node waited for a processor.
type Sched struct {
	Seconds float64 `json:"seconds"` // watched
	Waits   uint64  `json:"waits"`
	Total   float64 `json:"total_seconds"`
	P99     float64 `json:"p99_seconds"`
	Max     float64 `json:"max_seconds"`
}

// GC is what a probe saw of the node's collector.
type GC struct {
	Seconds  float64 `json:"seconds"` // watched
	Cycles   int     `json:"cycles"`
	PauseP99 float64 `json:"pause_p99_seconds"`
	PauseMax float64 `json:"pause_max_seconds"`
	Mark     float64 `json:"mark_seconds"` // a collection was under way
}

// Missing is evidence that could not be had, and how to get it.
type Missing struct {
	What string `json:"what"`
	Why  string `json:"why"`
	Do   string `json:"do,omitempty"`
}

// Kind is who holds a connection back.
type Kind string

// The kinds.
const (
	Healthy   Kind = "healthy" // nobody does
	Client    Kind = "client"
	Network   Kind = "network"
	Publisher Kind = "publisher"
	Node      Kind = "node"
	Fleet     Kind = "fleet"   // the way to the node
	Refused   Kind = "refused" // the client lacks a subscription; the cause is the error code
	Lost      Kind = "lost"    // the client has lost messages, but is not delayed now; the cause is the reason
	Unsure    Kind = "unsure"  // the evidence does not decide
)

// Causes, by kind.
const (
	Slow       = "slow"       // client: reads, less than is sent
	Stalled    = "stalled"    // client: takes nothing
	Unacked    = "unacked"    // client: does not acknowledge stored messages
	Handler    = "handler"    // client: the application finishes its messages late, or fails
	Reconnects = "reconnects" // client or network: messages wait for a connection, or are skipped

	Loss   = "loss"   // network: segments are lost
	Full   = "full"   // network: carries less than is sent
	Silent = "silent" // network or client: nothing comes back

	Burst = "burst" // publisher: far more than usual
	TTL   = "ttl"   // publisher: messages that end before they can be written

	CPU        = "cpu"        // node: no processor to be had
	Handshakes = "handshakes" // node: TLS handshakes have the processors
	LockWait   = "lock"       // node: its loops wait for a lock
	Collector  = "gc"         // node: garbage collection
	Stopped    = "stopped"    // node: its process did not run
	Turns      = "turns"      // node: its loop has long turns
	Broadcast  = "broadcast"  // node: its loop has long turns, of broadcasts
	Buffer     = "buffer"     // node: send buffer too small
	Late       = "late"       // node: its loop is late, and nothing says why
	Paced      = "paced"      // node: messages wait for the budget of broadcast.rate_max
	Held       = "held"       // node: it does not write what waits

	Unreachable = "unreachable" // fleet: the user's owner does not answer. The other causes are the stages of pushdapi.Delay
)

// Candidate is one who may hold a connection back.
type Candidate struct {
	Kind     Kind     `json:"kind"`
	Cause    string   `json:"cause,omitempty"`
	Score    float64  `json:"score"`    // 0 to 1
	Strength string   `json:"strength"` // strong, likely, weak or none
	Evidence []string `json:"evidence"`
}

// Verdict is who holds a connection back, and what speaks for it.
type Verdict struct {
	Kind     Kind    `json:"kind"`
	Cause    string  `json:"cause,omitempty"`
	Sentence string  `json:"sentence"`
	Held     float64 `json:"held"` // 0: nothing is held back, 1: much is
	// Candidates are the client, the network, the publisher and the node, the strongest first.
	// The fleet is a fifth if messages reached the node late, or cannot reach it.
	Candidates []Candidate     `json:"candidates"`
	Missing    []Missing       `json:"missing,omitempty"`
	Try        []pushdapi.Hint `json:"try,omitempty"`

	AgeSeconds float64 `json:"age_seconds,omitempty"` // of the messages when they arrive; 0 if they are on time
}

// From where on scores decide.
const (
	heldLeast   = 0.4  // below, nobody holds it back
	ScoreLikely = 0.4  // below, a candidate is not named
	ScoreWeak   = 0.2  // below, hardly anything speaks for it
	aheadLeast  = 0.15 // of the next, to be named
)

// Judge ranks the candidates. It accepts any evidence, also none.
func Judge(e Evidence) Verdict {
	f := read(&e)
	v := Verdict{Held: f.held(), Candidates: f.candidates(), Missing: e.Missing, AgeSeconds: f.age()}
	top, next := &v.Candidates[0], &v.Candidates[1]
	lossKind, lossCause, losses := f.losses()
	farKind, farCause, far := f.beyondSocket()
	switch {
	case e.Seen == nil:
		v.Kind, v.Sentence = Unsure, "No data is available for this connection."
	case f.isSilent() && (v.Held < heldLeast || !decides(top, next)):
		v.Kind = Client
		v.Cause = Silent
	case far != "" && (v.Held < heldLeast || !decides(top, next)):
		v.Kind, v.Cause, v.Held, v.Sentence = farKind, farCause, 1, far
	case v.Held < heldLeast && losses != "":
		v.Kind, v.Cause, v.Held = lossKind, lossCause, 1
	case v.Held < heldLeast:
		v.Kind, v.Sentence = Healthy, f.healthySentence()+f.unreachableNote()
	case !decides(top, next):
		v.Kind, v.Sentence = Unsure, f.unsureSentence(top, next)
	default:
		v.Kind, v.Cause, v.Sentence = top.Kind, top.Cause, f.sentence(top)
	}
	v.Sentence = strings.TrimSpace(cmp.Or(f.silenceSentence(), f.ageSentence())+v.Sentence+" "+losses) + f.handledSentence()
	v.Try = f.hints(v.Kind, v.Cause)
	return v
}

// Cause is the verdict in the short form that a connection's description has.
func Cause(w *pushdapi.Watched) pushdapi.Cause {
	v := Judge(Evidence{Seen: w})
	c := pushdapi.Cause{Kind: string(v.Kind), Sentence: v.Sentence, Try: v.Try}
	for _, x := range v.Candidates {
		c.Evidence = append(c.Evidence, string(x.Kind)+": "+x.Evidence[0])
	}
	return c
}

// candidates are described at Verdict.
func (f *facts) candidates() []Candidate {
	client, network := f.client(), f.network()
	publisher := f.publisher(max(client.Score, network.Score))
	all := []Candidate{client, network, publisher, f.node(max(client.Score, network.Score, publisher.Score))}
	if f.arrivesLate()+f.cutOff()+f.inStore() > 0 {
		all = append(all, f.fleet())
	}
	for i := range all {
		all[i].Strength = strength(all[i].Score)
	}
	slices.SortStableFunc(all, func(a, b Candidate) int { return cmp.Compare(b.Score, a.Score) })
	return all
}

// decides reports whether the strongest candidate is strong enough, and far
// enough ahead of the next, to be named.
func decides(top, next *Candidate) bool {
	return top.Score >= ScoreLikely && top.Score-next.Score >= aheadLeast
}

func strength(score float64) string {
	switch {
	case score >= 0.75:
		return "strong"
	case score >= ScoreLikely:
		return "likely"
	case score >= ScoreWeak:
		return "weak"
	}
	return "none"
}

// ramp is 0 up to low, 1 from high on, and a straight line between. A value
// that is no number counts as 0.
func ramp(v, low, high float64) float64 {
	if !(v > low) {
		return 0
	}
	return min(1, (v-low)/(high-low))
}
