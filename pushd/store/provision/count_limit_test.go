package provision

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// simulatedStore compares a log that is cleaned with lists from which each write deletes the surplus at once.
type simulatedStore struct {
	info       jetstream.StreamInfo
	log, model map[string][]uint64
	copied     map[string][]uint64 // has the deleted messages too
	cleaned    surplus.Rule
	passes     [2]simulatedPass // of a leader and its predecessor
}

type simulatedPass struct {
	left surplus.List
	rule surplus.Rule
}

func (s *simulatedStore) beginPass() simulatedPass {
	rule := CountLimitOf(&s.info).CleaningRule(s.info.TimeStamp)
	search := surplus.NewSearch(rule, s.cleaned, nil)
	for subject, positions := range s.copied {
		for _, seq := range slices.Backward(positions) {
			search.Add(subject, surplus.Message{Seq: seq}, false)
		}
	}
	return simulatedPass{search.Result(), rule.Until(s.info.State.LastSeq)}
}

// advance deletes any one message of a pass, or finishes it.
func (s *simulatedStore) advance(p *simulatedPass, random *rand.Rand) {
	if len(p.left) == 0 {
		s.cleaned = p.rule
		return
	}
	i := random.IntN(len(p.left))
	for subject, positions := range s.log {
		s.log[subject] = slices.DeleteFunc(positions, func(seq uint64) bool { return seq == p.left[i].Seq })
	}
	p.left = slices.Delete(p.left, i, i+1)
}

func (s *simulatedStore) step(random *rand.Rand) {
	subject, pass := fmt.Sprint(random.IntN(1+random.IntN(4))), &s.passes[random.IntN(2)]
	s.info.TimeStamp = s.info.TimeStamp.Add(loweredWait / 20)
	switch n := random.IntN(20); {
	case n < 8:
		s.info.State.LastSeq++
		for _, lists := range []map[string][]uint64{s.log, s.model, s.copied} {
			lists[subject] = append(lists[subject], s.info.State.LastSeq)
		}
	case n == 8:
		s.info.Config = CountLimitOf(&s.info).changedTo(1+random.Int64N(12), &s.info).appliedTo(s.info.Config)
	case n == 9: // a crash, or a new leader
		*pass = s.beginPass()
	case n == 10: // a compaction
		s.copied[subject] = s.cleaned.Kept(s.copied[subject])
	default:
		s.advance(pass, random)
	}
	keep := int(CountLimitOf(&s.info).Current + 1)
	for subject, positions := range s.model {
		s.model[subject] = positions[max(0, len(positions)-keep):]
	}
}

func TestCleaningNeverChangesWhatIsKept(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := simulatedStore{log: map[string][]uint64{}, model: map[string][]uint64{}, copied: map[string][]uint64{}}
		s.info.Config = CountLimit{ByNodes: true, Current: 3}.appliedTo(s.info.Config)
		for step := range 300 {
			s.step(random)
			rule := CountLimitOf(&s.info).Rule()
			for subject, want := range s.model {
				if !slices.Equal(rule.Kept(s.log[subject]), want) || !slices.Equal(rule.Kept(s.copied[subject]), want) {
					t.Fatalf("seed %d, step %d: the rule %v for the log %v and the copy %v does not give %v", seed, step, rule, s.log[subject], s.copied[subject], want)
				}
			}
		}
		s.info.TimeStamp = s.info.TimeStamp.Add(loweredWait)
		for pass := s.beginPass(); len(pass.left) > 0; {
			s.advance(&pass, random)
		}
		if !maps.EqualFunc(s.log, s.model, slices.Equal) {
			t.Fatalf("seed %d: a complete pass leaves %v, want %v", seed, s.log, s.model)
		}
	}
}

func TestCleaningKeepsWhatARecentLimitKeeps(t *testing.T) {
	info := jetstream.StreamInfo{TimeStamp: time.Unix(1e9, 0), State: jetstream.StreamState{LastSeq: 1}}
	info.Config = CountLimit{ByNodes: true, Current: 100}.appliedTo(info.Config)
	f := func(later time.Duration, limit int64, wantKept int32) {
		t.Helper()
		info.TimeStamp = info.TimeStamp.Add(later)
		info.Config = CountLimitOf(&info).changedTo(limit, &info).appliedTo(info.Config)
		if kept := CountLimitOf(&info).CleaningRule(info.TimeStamp).KeepAt(1); kept != wantKept {
			t.Errorf("with the limit %d, a pass keeps %d messages, want %d", limit, kept, wantKept)
		}
	}
	f(0, 50, 101)
	f(time.Second, 10, 101)
	f(time.Second, 20, 101)
	f(loweredWait, 20, 11)
	f(0, 5, 21)
	f(loweredWait, 5, 6)
}
