package recent

import "slices"

// A client with a single position has the sum of its positions in several logs. It has had each log up to about the
// same moment. So the search goes back through all logs together, the newest message first, until the sum matches.
// Nodes can get the messages of different groups in different orders, so any one log may be somewhere else.

// Arrival orders the messages of all logs of a node.
type Arrival uint64

func (e entry) arrival() Arrival { return Arrival(e.at)<<32 | Arrival(e.order) }

// Before is right across the wrap of the clock.
func (a Arrival) Before(b Arrival) bool { return int64(a-b) < 0 }

// Sum is the sum of a client's positions.
type Sum struct {
	Value uint64
	Mask  uint64 // the bits that count
}

const (
	// recentDepth is enough for most clients, and spares them a copy of each whole log.
	recentDepth = 16
	// guessesMax limits the cost of a search, and the chance that a wrong sum matches.
	guessesMax = 1 << 14
	// pairDepth keeps the pairs within guessesMax.
	pairDepth = 1 << 7
	// strayMax is the number of messages by which one log may be ahead of the others or behind them.
	strayMax = 4
)

// trail is the newest positions of a log.
type trail struct {
	positions []Position // the newest first
	times     []Arrival  // of the message that leads to each position but the last
	at        int        // the place of the search
}

func (log Log) trail(depth int) (t trail, whole, ok bool) {
	l := log.lock()
	defer l.unlock()
	l.dropExpired()
	for _, e := range slices.Backward(l.entries()[max(0, l.len()-depth):]) {
		t.positions, t.times = append(t.positions, e.pos), append(t.times, e.arrival())
	}
	t.positions = append(t.positions, l.positionAt(l.head-Index(len(t.times))))
	return t, l.len() <= depth, l.agreed
}

// FindSum returns a position in each log, such that they add up to a sum. It returns nil if it finds none.
func FindSum(logs []Log, want Sum) []Position {
	for _, depth := range []int{0, recentDepth, guessesMax} {
		trails, more := make([]trail, len(logs)), false
		for i, log := range logs {
			t, whole, ok := log.trail(depth)
			if !ok {
				return nil
			}
			trails[i], more = t, more || !whole
		}
		if found := walkBack(trails, want); found != nil {
			return found
		}
		if !more || depth == guessesMax {
			return tryPairs(trails, want)
		}
	}
	return nil
}

// tryPairs tries all recent places in two logs, if no other log has messages. A client that resumes with a position for
// each group gets one group after the other, so its sum need not belong to one moment.
func tryPairs(trails []trail, want Sum) []Position {
	found := make([]Position, len(trails))
	var rest Position
	var active []int
	for i, t := range trails {
		if found[i] = t.positions[0]; len(t.times) > 0 {
			active = append(active, i)
		} else {
			rest += found[i]
		}
	}
	if len(active) != 2 {
		return nil
	}
	recent := func(i int) []Position { return trails[i].positions[:min(pairDepth, len(trails[i].positions))] }
	for _, a := range recent(active[0]) {
		for _, b := range recent(active[1]) {
			if (want.Value^uint64(rest+a+b))&want.Mask == 0 {
				found[active[0]], found[active[1]] = a, b
				return found
			}
		}
	}
	return nil
}

func walkBack(trails []trail, want Sum) []Position {
	var sum Position
	var active []*trail
	for i := range trails {
		sum += trails[i].positions[0]
		if len(trails[i].times) > 0 {
			active = append(active, &trails[i])
		}
	}
	guesses := 0
	matches := func(sum Position) bool {
		guesses++
		return (want.Value^uint64(sum))&want.Mask == 0
	}
	strays := func(t *trail) bool {
		for at := max(0, t.at-strayMax); at <= min(len(t.times), t.at+strayMax) && len(active) > 1; at++ {
			if at != t.at && matches(sum-t.positions[t.at]+t.positions[at]) {
				t.at = at
				return true
			}
		}
		return false
	}
	for !matches(sum) {
		next := newest(active)
		if guesses < guessesMax/2 && slices.ContainsFunc(active, strays) {
			break
		}
		if next == nil || guesses >= guessesMax {
			return nil
		}
		sum += next.positions[next.at+1] - next.positions[next.at]
		next.at++
	}
	found := make([]Position, len(trails))
	for i, t := range trails {
		found[i] = t.positions[t.at]
	}
	return found
}

// newest returns the trail whose next message going back is the newest, or nil. Of equal times, the last counts.
func newest(trails []*trail) (next *trail) {
	for _, t := range trails {
		if t.at < len(t.times) && (next == nil || !t.times[t.at].Before(next.times[next.at])) {
			next = t
		}
	}
	return next
}

// Next returns the arrival of the message after a place. ok is false if the log has none.
func (log Log) Next(p Place) (at Arrival, ok bool) {
	l := log.lock()
	defer l.unlock()
	if p.version != l.version || p.At < l.first() || p.At >= l.head {
		return 0, false
	}
	return l.entryAt(p.At + 1).arrival(), true
}
