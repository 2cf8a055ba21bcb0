//go:build e2e

package e2e

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
)

const (
	// stallMin is the shortest silence of a node that counts as a failure: half of link.silence_max.
	stallMin = 1500 * time.Millisecond
	// longMin is the shortest failure that can end a node's lease, which is renewed every 3 s.
	longMin = 7 * time.Second
	// noticeMax is how long it takes until a broken link shows in a node's statistics.
	noticeMax = 5 * time.Second
)

// monitor records what really happens to the nodes, whether the test or a busy machine has caused it.
type monitor struct {
	began time.Time

	mu       sync.Mutex
	seen     []time.Duration // by node: the last response in which it was serving
	names    []string        // by node
	failures []testdelivery.Failure
	broken   []brokenLink
	suspects []testdelivery.Failure
	strict   bool // a broken link counts only against suspects
}

// brokenLink is a time in which a node had no path to another node.
type brokenLink struct {
	ends     [2]int
	from, to time.Duration
	lost     bool // the node has given up frames
}

// newMonitor polls the nodes until the test ends. Its times count from began.
func newMonitor(f *fleet, began time.Time) *monitor {
	m := &monitor{began: began, seen: slices.Repeat([]time.Duration{time.Since(began)}, len(f.nodes))}
	for _, n := range f.nodes {
		m.names = append(m.names, n.id)
	}
	var polls sync.WaitGroup
	f.t.Cleanup(polls.Wait)
	for i, n := range f.nodes {
		ctx, api := f.t.Context(), n.api
		polls.Go(func() { m.poll(ctx, i, api) })
	}
	return m
}

func (m *monitor) now() time.Duration { return time.Since(m.began) }

func (m *monitor) poll(ctx context.Context, i int, api *pushdapi.Client) {
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	previous := &pushdapi.Stats{}
	for ; ctx.Err() == nil; <-tick.C {
		s, err := api.Stats(ctx)
		if err == nil && s.State == "serving" && len(s.SilentLoop) == 0 {
			m.observe(i, previous, s)
			previous = s
		}
	}
}

func (m *monitor) observe(i int, previous, s *pushdapi.Stats) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before, now := m.seen[i], m.now()
	m.seen[i], m.names[i] = now, s.Node
	restarted := s.UptimeSeconds < s.At.Sub(previous.At).Seconds() && !previous.At.IsZero()
	if restarted || now-before >= stallMin {
		m.failures = append(m.failures, testdelivery.Failure{Node: i, From: before, To: now, Stopped: restarted})
	}
	for j, name := range m.names {
		link := linkTo(s, name)
		lost := link.Lost > linkTo(previous, name).Lost
		if j != i && (lost || !link.Carries()) {
			m.addBroken(brokenLink{[2]int{i, j}, before, now, lost})
		}
	}
}

func linkTo(s *pushdapi.Stats, node string) pushdapi.Link {
	for _, link := range s.Links {
		if link.Node == node {
			return link
		}
	}
	return pushdapi.Link{Silent: true}
}

func (m *monitor) addBroken(b brokenLink) {
	for i, old := range m.broken {
		if old.ends == b.ends && old.to == b.from {
			m.broken[i] = brokenLink{b.ends, old.from, b.to, old.lost || b.lost}
			return
		}
	}
	m.broken = append(m.broken, b)
}

// record adds a failure that the test has caused.
func (m *monitor) record(f testdelivery.Failure) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failures = append(m.failures, f)
}

// suspect adds a time in which a node may have lost a link. It counts as a failure only if that is observed.
func (m *monitor) suspect(f testdelivery.Failure) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.suspects = append(m.suspects, f)
}

func (m *monitor) suspected(node int, b brokenLink) bool {
	return !m.strict || slices.ContainsFunc(m.suspects, func(f testdelivery.Failure) bool { return f.Node == node && b.explainedBy(f) })
}

func (b brokenLink) explainedBy(f testdelivery.Failure) bool {
	return slices.Contains(b.ends[:], f.Node) && f.From <= b.to && b.from <= f.To+noticeMax
}

// observed returns the failures so far. A node's failure lasts until its links work again. A broken link between two
// working nodes counts against its suspected ends.
func (m *monitor) observed() []testdelivery.Failure {
	m.mu.Lock()
	defer m.mu.Unlock()
	all, now := slices.Clone(m.failures), m.now()
	for i, seen := range m.seen {
		if now-seen >= stallMin {
			all = append(all, testdelivery.Failure{Node: i, From: seen, To: now})
		}
	}
	for _, b := range m.broken {
		explained := extendCause(all, b)
		if explained || !b.lost && b.to-b.from < stallMin { // after an upgrade, the links take a moment
			continue
		}
		for _, end := range b.ends {
			if m.suspected(end, b) {
				all = append(all, testdelivery.Failure{Node: end, From: b.from - noticeMax, To: b.to})
			}
		}
	}
	for i := range all {
		f := &all[i]
		f.From -= stallMin // a node can fail with messages in its queues that it has already confirmed
		f.To += stallMin   // a returning node has yet to subscribe
		f.Long = f.Long || f.To-f.From >= longMin+2*stallMin
	}
	for i := range all {
		f := &all[i]
		f.Long = f.Long || slices.ContainsFunc(all, func(other testdelivery.Failure) bool {
			return other.Stopped && other.Node != f.Node && other.From <= f.To && f.From <= other.To // its markers are gone
		})
	}
	return all
}

// extendCause blames a broken link on the node with the latest failure that explains it, and reports whether there is
// one. All such failures of that node last as long as the link is broken.
func extendCause(failures []testdelivery.Failure, b brokenLink) bool {
	var cause *testdelivery.Failure
	for i, f := range failures {
		if b.explainedBy(f) && (cause == nil || f.To > cause.To) {
			cause = &failures[i]
		}
	}
	for i, f := range failures {
		if b.explainedBy(f) && f.Node == cause.Node {
			failures[i].To = max(f.To, b.to)
		}
	}
	return cause != nil
}

func TestFailureLastsUntilTheLinkWorksDespiteALaterStall(t *testing.T) {
	const s = time.Second
	failures := []testdelivery.Failure{{Node: 2, To: 36 * s}, {Node: 2, From: 40 * s, To: 42 * s}, {Node: 0, From: 10 * s, To: 12 * s}}
	extendCause(failures, brokenLink{ends: [2]int{0, 2}, from: 3 * s, to: 41 * s})
	for i, want := range []time.Duration{41 * s, 42 * s, 12 * s} {
		if failures[i].To != want {
			t.Errorf("failure %d ends at %v, want %v", i, failures[i].To, want)
		}
	}
}
