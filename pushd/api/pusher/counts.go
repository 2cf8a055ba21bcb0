package pusher

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/api"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// countsQuestion starts the request for a node's counts. It is followed by the versions that the caller has, by node.
const countsQuestion = "PUSHER-COUNTS "

// Limits of Counts. A round takes a second.
const (
	silentRounds = 10  // for which the last counts of a node that does not respond stay in the sums
	emptyRounds  = 60  // for which an empty channel is remembered, so that other nodes can learn of it
	largeChannel = 100 // subscribers, above which a count is reported only every largeRounds
	largeRounds  = 5
)

// CountsConfig is what NewCounts needs.
type CountsConfig struct {
	Node   string
	Apps   *pusher.Apps
	Others api.Others                           // nil if the node stands alone
	Sizes  func(func(group string, size int64)) // lists the groups with members on this node
	Notify func(group string, count int64)      // tells those members
	Hook   func(*pusher.App, pusher.HookEvent)
}

// Counts sends the subscription_count events. Each node fetches the changes of all others, and tells only its own
// subscribers. The counts therefore become right again after any failure.
type Counts struct {
	CountsConfig

	// Owned by Run.
	peers    map[string]*peerCounts
	reported map[string]int64 // by group

	mu      sync.Mutex
	version countsVersion
	local   map[string]localCount // by group

	joined sync.Map // of groups with a subscriber that has not been told the count
}

type countsVersion struct {
	Process string `json:"process"`
	Round   int    `json:"round"`
}

type localCount struct {
	size    int64
	changed int // round
}

// countsAnswer has the sizes that have changed since the caller's version, or all sizes if it is Whole.
type countsAnswer struct {
	Version countsVersion    `json:"version"`
	Whole   bool             `json:"whole"`
	Sizes   map[string]int64 `json:"sizes"`
}

type peerCounts struct {
	version countsVersion
	sizes   map[string]int64 // nil while they are unknown
	silent  int              // rounds
}

// NewCounts returns Counts that report nothing until Run.
func NewCounts(c CountsConfig) *Counts {
	return &Counts{CountsConfig: c, version: countsVersion{Process: rand.Text()}, local: map[string]localCount{}}
}

// Joined says that a counted group has a new subscriber, which needs the count even if another has just left.
func (c *Counts) Joined(group string) { c.joined.Store(group, true) }

// Run reports the counts until stop is closed.
func (c *Counts) Run(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-pulse.After(time.Second):
			c.round()
		}
	}
}

func (c *Counts) round() {
	joined := map[string]bool{}
	for group := range c.joined.Range { // first, so that the sample includes these subscribers
		c.joined.Delete(group)
		joined[group.(string)] = true
	}
	sizes := c.sample()
	complete := true
	if len(sizes) == 0 {
		c.peers = nil
	} else if c.Others != nil {
		complete = c.fetch()
	}
	reported := make(map[string]int64, len(sizes))
	for group, size := range sizes {
		total, first := c.total(group, size)
		before := c.reported[group]
		reported[group] = before
		switch {
		case total == before && !joined[group]:
		case !complete || total > largeChannel && c.version.Round%largeRounds != 0:
			c.Joined(group)
		default:
			reported[group] = total
			c.Notify(group, total)
			if app, channel := c.Apps.Channel(group); app != nil && first && total != before {
				c.Hook(app, pusher.HookEvent{Name: pusher.HookCount, Channel: channel, Count: total})
			}
		}
	}
	c.reported = reported
}

// sample returns the sizes of the counted groups on this node, and records their changes.
func (c *Counts) sample() map[string]int64 {
	sizes := map[string]int64{}
	if slices.ContainsFunc(c.Apps.All(), func(a *pusher.App) bool { return a.SubscriptionCount }) {
		c.Sizes(func(group string, size int64) {
			if app, channel := c.Apps.Channel(group); app != nil && app.Counts(channel) {
				sizes[group] = size
			}
		})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.version.Round++
	for group, size := range sizes {
		if c.local[group].size != size {
			c.local[group] = localCount{size, c.version.Round}
		}
	}
	for group, count := range c.local {
		switch {
		case sizes[group] > 0:
		case count.size > 0:
			c.local[group] = localCount{0, c.version.Round}
		case c.version.Round-count.changed > emptyRounds:
			delete(c.local, group)
		}
	}
	return sizes
}

// total adds the other nodes' subscribers. first is true on the one node that sends the webhook.
func (c *Counts) total(group string, here int64) (total int64, first bool) {
	total, first = here, true
	for node, p := range c.peers {
		total += p.sizes[group]
		first = first && (p.sizes[group] == 0 || c.Node < node)
	}
	return total, first
}

// fetch updates the counts of the other nodes. It returns false while it still waits for a node's first answer.
func (c *Counts) fetch() (complete bool) {
	versions := map[string]countsVersion{}
	for node, p := range c.peers {
		versions[node] = p.version
	}
	text, _ := json.Marshal(versions) // strings and numbers
	answers, nodes := c.Others.Ask(context.Background(), countsQuestion+string(text))
	for node := range answers {
		nodes = append(nodes, node)
	}
	complete = true
	peers := map[string]*peerCounts{}
	for _, node := range nodes {
		p := c.peers[node]
		if p == nil {
			p = &peerCounts{}
		}
		p.update(answers[node])
		peers[node] = p
		complete = complete && (p.sizes != nil || p.silent > silentRounds)
	}
	c.peers = peers
	return complete
}

// update applies an answer, which is nil for a silent node.
func (p *peerCounts) update(text []byte) {
	var answer countsAnswer
	err := json.Unmarshal(text, &answer)
	if err != nil {
		p.silent++
		if p.silent > silentRounds {
			*p = peerCounts{silent: p.silent}
		}
		return
	}
	p.version, p.silent = answer.Version, 0
	if answer.Whole || p.sizes == nil {
		p.sizes = map[string]int64{}
	}
	for group, size := range answer.Sizes {
		if size == 0 {
			delete(p.sizes, group)
		} else {
			p.sizes[group] = size
		}
	}
}

// Answer responds to another node's fetch. It returns false for any other question.
func (c *Counts) Answer(question string) (text []byte, ok bool) {
	rest, ok := strings.CutPrefix(question, countsQuestion)
	if !ok {
		return nil, false
	}
	var versions map[string]countsVersion
	_ = json.Unmarshal([]byte(rest), &versions) // without a version, the answer is whole
	known := versions[c.Node]
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.version.Round == 0 { // after an upgrade, the subscribers are not sampled yet
		return nil, true
	}
	answer := countsAnswer{Version: c.version, Sizes: map[string]int64{},
		Whole: known.Process != c.version.Process || c.version.Round-known.Round > emptyRounds}
	for group, count := range c.local {
		if answer.Whole || count.changed > known.Round {
			answer.Sizes[group] = count.size
		}
	}
	text, _ = json.Marshal(answer) // strings and numbers
	return text, true
}
