// Package surplus decides which messages of a user or group are beyond a limit on their number. It does no I/O.
//
// Whether a message is surplus depends only on the newer messages of its subject that are not surplus themselves. So
// the decision is the same before, during and after the deletion of the surplus, in whatever order that happens.
//
// A message that a back end has deleted stays in the log for some time, and no longer counts. See Life.
package surplus

import (
	"cmp"
	"hash/maphash"
	"math"
	"slices"
	"sort"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
)

// Always is the Upto of a limit that applies to future messages too.
const Always = math.MaxUint64

// Limit keeps the newest Keep of the messages that a subject has up to a position.
type Limit struct {
	Keep int32  `json:"keep"`
	Upto uint64 `json:"upto"`
	// Groups replace Keep for some subjects, with their messages_max plus the message that shows a loss. Only Rule.For
	// and Search apply them.
	Groups grouppolicy.Limits `json:"groups,omitempty"`
}

// bounds returns the lowest and the highest Keep of any subject.
func (l Limit) bounds() (least, most int32) {
	least, most = l.Keep, l.Keep
	for own := range l.Groups.All() {
		if own.Messages != 0 {
			least, most = min(least, int32(own.Messages+1)), max(most, int32(own.Messages+1))
		}
	}
	return least, most
}

// covers reports whether a limit keeps no more messages of any subject than another limit.
func (l Limit) covers(other Limit) bool {
	_, most := l.bounds()
	least, _ := other.bounds()
	return l.Groups == other.Groups && l.Keep <= other.Keep || most <= least
}

// Rule keeps the messages that all of its limits keep. The empty rule keeps everything.
type Rule []Limit

func (r Rule) hasGroups() bool {
	return slices.ContainsFunc(r, func(l Limit) bool { return l.Groups != "" })
}

// For returns the rule of one group, or of any user for "".
func (r Rule) For(group string) Rule {
	if !r.hasGroups() {
		return r
	}
	own := make(Rule, len(r))
	for i, l := range r {
		own[i] = Limit{Keep: l.Keep, Upto: l.Upto}
		if messages := l.Groups.Of(group).Messages; messages != 0 {
			own[i].Keep = int32(messages + 1)
		}
	}
	return own
}

// KeepAt returns the lowest limit that applies to a position.
func (r Rule) KeepAt(seq uint64) int32 {
	keep := int32(math.MaxInt32)
	for _, l := range r {
		if seq <= l.Upto {
			keep = min(keep, l.Keep)
		}
	}
	return keep
}

// Until returns the rule as it applies to a log that ends at a position.
func (r Rule) Until(end uint64) Rule {
	until := slices.Clone(r)
	for i := range until {
		until[i].Upto = min(until[i].Upto, end)
	}
	return until
}

// Kept returns those of a subject's ascending positions that the rule keeps.
func (r Rule) Kept(positions []uint64) []uint64 {
	var c Counter
	for i, seq := range slices.Backward(positions) {
		if !c.Keeps(r, seq) {
			return positions[i+1:]
		}
	}
	return positions
}

// Counter follows the messages of one subject from the newest to the oldest. The zero value has seen none.
type Counter struct {
	used int32 // math.MaxInt32 minus the number of older messages that can still be kept
}

// Keeps counts the next older message, and reports whether a rule keeps it. Once it is false, it stays false.
func (c *Counter) Keeps(r Rule, seq uint64) bool {
	c.used = max(c.used, math.MaxInt32-r.KeepAt(seq))
	if c.Full() {
		return false
	}
	c.used++
	return true
}

// Full reports whether all older messages are surplus.
func (c *Counter) Full() bool { return c.used == math.MaxInt32 }

// Life is the time in which a message counts against the limit, in ms since 1970.
type Life struct {
	Seq     uint64
	Stored  int64
	Deleted int64 // 0 if it is not
}

// Displaced returns the position of the newest of a subject's ascending messages that the rule has ever pushed out, or
// 0. A later deletion brings no message back, because the surplus may be gone from the log by then.
//
// Messages that did not exist at the same time can share one of the places that the rule allows.
func (r Rule) Displaced(messages []Life) uint64 {
	var c Counter
	var places []int64 // for each place, when its oldest message so far was stored; descending
	for _, m := range slices.Backward(messages) {
		free := 0 // the places that were empty until the message was deleted
		if m.Deleted != 0 {
			free = sort.Search(len(places), func(i int) bool { return places[i] <= m.Deleted })
		}
		if free > 0 {
			places = slices.Delete(places, free-1, free)
		} else if !c.Keeps(r, m.Seq) {
			return m.Seq
		}
		if len(places) > 0 {
			m.Stored = min(m.Stored, places[len(places)-1]) // the clocks of two leaders can differ
		}
		places = append(places, m.Stored)
	}
	return 0
}

// Message is the position of a message, and its approximate size in bytes.
type Message struct {
	Seq  uint64
	Size int64
}

// List is sorted by position.
type List []Message

func (l List) search(seq uint64) (int, bool) {
	return slices.BinarySearchFunc(l, seq, func(m Message, seq uint64) int { return cmp.Compare(m.Seq, seq) })
}

// Has reports whether the list has a position.
func (l List) Has(seq uint64) bool {
	_, found := l.search(seq)
	return found
}

// Between returns the messages after one position and up to another.
func (l List) Between(after, upto uint64) List {
	from, _ := l.search(after + 1)
	to, _ := l.search(upto + 1)
	return l[from:to]
}

// Bytes returns the total size.
func (l List) Bytes() (sum int64) {
	for _, m := range l {
		sum += m.Size
	}
	return sum
}

// Search finds the surplus of all subjects. It needs about 40 bytes per subject, and 16 per surplus message.
type Search struct {
	rule, deleted Rule
	seeds         [2]maphash.Seed
	subjects      map[subjectHash]counters
	found         List

	groupOf             func(subject string) string
	subject             string // of the last message
	ownRule, ownDeleted Rule   // of that subject
}

// subjectHash has 96 random bits, so two of 100 million subjects share one in fewer than 1 of 10^13 searches.
type subjectHash [3]uint32

type counters struct{ rule, deleted Counter }

// NewSearch returns a search for the surplus of a rule. It omits the surplus of the rule deleted. groupOf returns
// the argument of Rule.For, and is needed only if a limit has Groups.
func NewSearch(rule, deleted Rule, groupOf func(subject string) string) *Search {
	if !rule.hasGroups() && !deleted.hasGroups() {
		groupOf = nil
	}
	return &Search{rule: rule, deleted: deleted, groupOf: groupOf, ownRule: rule, ownDeleted: deleted,
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, subjects: map[subjectHash]counters{}}
}

// KeepMin returns the number of messages up to which a subject has no surplus, in a log that begins at first.
func (s *Search) KeepMin(first uint64) int {
	keep := int32(math.MaxInt32)
	for _, l := range s.rule {
		if least, _ := l.bounds(); first <= l.Upto {
			keep = min(keep, least)
		}
	}
	return int(keep)
}

// CleanUpto returns a position. The search finds nothing for a subject that has no later message.
func (s *Search) CleanUpto() uint64 {
	clean := uint64(Always)
	for _, l := range s.rule {
		var applied uint64
		for _, d := range s.deleted {
			if d.covers(l) {
				applied = max(applied, d.Upto)
			}
		}
		if applied < l.Upto {
			clean = min(clean, applied)
		}
	}
	return clean
}

// Add takes a message that is older than all messages of its subject so far. It reports whether the log can still
// have older ones. A hidden message is one that a back end has deleted. It does not count, so the search finds only
// messages that Rule.Displaced covers.
func (s *Search) Add(subject string, m Message, hidden bool) (more bool) {
	if s.groupOf != nil && subject != s.subject {
		group := s.groupOf(subject)
		s.subject, s.ownRule, s.ownDeleted = subject, s.rule.For(group), s.deleted.For(group)
	}
	hash := maphash.String(s.seeds[0], subject)
	key := subjectHash{uint32(hash), uint32(hash >> 32), uint32(maphash.String(s.seeds[1], subject))}
	c := s.subjects[key]
	kept, exists := !c.rule.Full(), !c.deleted.Full()
	if !hidden {
		kept = c.rule.Keeps(s.ownRule, m.Seq)
		exists = c.deleted.Keeps(s.ownDeleted, m.Seq)
	}
	s.subjects[key] = c
	if exists && !kept {
		s.found = append(s.found, m)
	}
	return !c.deleted.Full()
}

// Result returns the surplus.
func (s *Search) Result() List {
	slices.SortFunc(s.found, func(a, b Message) int { return cmp.Compare(a.Seq, b.Seq) })
	return s.found
}
