package pushdapi

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// SeriesKey says what a Series counts.
type SeriesKey struct {
	Kind   string `json:"kind"` // a request, or another kind that package impact defines
	App    string `json:"app,omitempty"`
	Part   string `json:"part,omitempty"`   // an API token, a node or a transport
	Reason string `json:"reason,omitempty"` // of a failure; empty for successes
}

// Series is the recent history of one kind of success or failure on a node.
type Series struct {
	SeriesKey
	Total  uint64  `json:"-"`
	Counts Numbers `json:"counts"`           // one for every 5 s, the newest last; earlier counts are 0
	Users  Numbers `json:"users,omitempty"`  // who had the failure in the last 20 to 30 s, or has it now; see UnservedKinds
	Source string  `json:"source,omitempty"` // of the latest failure
	Detail string  `json:"detail,omitempty"` // its error message

	// Victims describes those of Users who may not be connected. It has their Hash, Addr, Client and Transport.
	Victims []SampledUser `json:"-"`
}

// Numbers is a list that JSON holds as one string with spaces, to keep indented output short.
type Numbers []uint32

// MarshalText implements encoding.TextMarshaler.
func (n Numbers) MarshalText() (text []byte, _ error) {
	for i, v := range n {
		if i > 0 {
			text = append(text, ' ')
		}
		text = strconv.AppendUint(text, uint64(v), 10)
	}
	return text, nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *Numbers) UnmarshalText(text []byte) error {
	*n = nil
	for word := range strings.FieldsSeq(string(text)) {
		v, err := strconv.ParseUint(word, 10, 32)
		if err != nil {
			return err
		}
		*n = append(*n, uint32(v))
	}
	return nil
}

const sketchSize = 64

// AddToSketch keeps the 64 lowest of all hashes, sorted. Sketches of several nodes can be added to each other, and
// then count a user once.
func AddToSketch(sketch Numbers, hashes ...uint32) Numbers {
	for _, hash := range hashes {
		if i, found := slices.BinarySearch(sketch, hash); !found && i < sketchSize {
			sketch = slices.Insert(sketch[:min(len(sketch), sketchSize-1)], i, hash)
		}
	}
	return sketch
}

// SketchCount returns how many different hashes were added. From 64 on, the typical error is 13 %.
func SketchCount(sketch Numbers) float64 {
	if len(sketch) < sketchSize {
		return float64(len(sketch))
	}
	return (sketchSize - 1) * math.MaxUint32 / float64(sketch[sketchSize-1])
}

// DistinctShare returns the number of different users in some sketches, as a share of the sum of their counts.
func DistinctShare(sketches []Numbers) float64 {
	union := AddToSketch(nil, slices.Concat(sketches...)...)
	if len(union) == 0 {
		return 1
	}
	sightings := 0
	for _, hash := range slices.Concat(sketches...) {
		if hash <= union[len(union)-1] {
			sightings++
		}
	}
	return float64(len(union)) / float64(sightings)
}

// SeriesOnline is the kind of the series of connected users. It has levels and no counts.
const SeriesOnline = "online"
