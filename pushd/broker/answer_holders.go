package broker

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/gateway/answers"
)

// Holders is how a broker reaches the other holders of answers.
type Holders struct {
	Node string
	// Peers returns the other nodes that this node reaches. It is nil on a node that stands alone, like the next three.
	Peers          func() []string
	Ask            func(ctx context.Context, question string) (responses map[string][]byte, silent []string)
	AskOne         func(ctx context.Context, node, question string) []byte
	HasLastRelease func() bool
	// Refreshed sends the open answers of a group to its members on this node. It must not wait.
	Refreshed func(group string)
}

// AnswerQuestion begins the requests for AnswerForNode. The JSON of a holderRequest follows.
const AnswerQuestion = "answer "

// holderRequest asks for a node's answers.State. With Partner, the node must first hold the answer.
type holderRequest struct {
	State   answers.State
	Partner string `json:",omitempty"`
}

func (r holderRequest) question() string {
	text, _ := json.Marshal(r) // only texts and numbers
	return AnswerQuestion + string(text)
}

// AnswerForNode responds to a request that begins with AnswerQuestion.
func (p *Broker) AnswerForNode(ctx context.Context, question string) []byte {
	var r holderRequest
	if json.Unmarshal([]byte(strings.TrimPrefix(question, AnswerQuestion)), &r) != nil {
		return nil
	}
	table, key := p.Router.Answers, r.State.Key
	if r.Partner == "" {
		var found *answers.State
		if state, ok := table.State(key); ok {
			found = &state
		}
		text, _ := json.Marshal(found) // only texts and numbers
		return text
	}
	if p.draining.Load() {
		return nil
	}
	p.mergeAnswer(r.State)
	if !p.holdAnswer(ctx, key, false) {
		return nil
	}
	table.Pair(key, r.Partner)
	if !p.StillServes(ctx) { // the successor process may lack the answer
		return nil
	}
	return []byte("null")
}

func (p *Broker) hasPeers() bool { return p.Holders.Peers != nil && p.Fleet != nil && p.Fleet.Any() }

func (p *Broker) peers() []string {
	if !p.hasPeers() {
		return nil
	}
	return p.Holders.Peers()
}

func (p *Broker) mergeAnswer(s answers.State) {
	if p.Router.Answers.Merge(s) && p.Holders.Refreshed != nil {
		p.Holders.Refreshed(s.Group)
	}
}

// fetchAnswer merges what the other nodes have of an answer. It reports whether all that it reaches have responded.
func (p *Broker) fetchAnswer(ctx context.Context, key answers.Key) (complete bool) {
	if !p.hasPeers() {
		return true
	}
	states, silent := p.askForAnswer(ctx, key)
	for _, s := range states {
		p.mergeAnswer(s)
	}
	peers := p.peers()
	return !slices.ContainsFunc(silent, func(node string) bool { return slices.Contains(peers, node) })
}

func (p *Broker) askForAnswer(ctx context.Context, key answers.Key) (states []answers.State, silent []string) {
	responses, silent := p.Holders.Ask(ctx, holderRequest{State: answers.State{Key: key}}.question())
	for _, text := range responses {
		var s *answers.State
		if json.Unmarshal(text, &s) == nil && s != nil && s.Key == key {
			states = append(states, *s)
		}
	}
	return states, silent
}

// wasFinished reports whether another node knows that the back end has ended an answer.
func (p *Broker) wasFinished(ctx context.Context, key answers.Key) bool {
	if !p.hasPeers() {
		return false
	}
	states, _ := p.askForAnswer(ctx, key)
	return slices.ContainsFunc(states, func(s answers.State) bool { return s.Last != 0 && !s.Abandoned })
}

// holdAnswer subscribes to an answer's group, and then fetches the earlier text if there can be any.
func (p *Broker) holdAnswer(ctx context.Context, key answers.Key, fetch bool) bool {
	p.Router.Answers.Listen(key)
	if p.hasPeers() && !p.announce(key.Group) {
		return false
	}
	if fetch {
		p.fetchAnswer(ctx, key) // two nodes have the text, so one may be silent
	}
	if p.Router.Answers.Hold(key) && p.Holders.Refreshed != nil {
		p.Holders.Refreshed(key.Group)
	}
	return true
}

// partnerTries limits the nodes that are asked to become the partner of one answer.
const partnerTries = 3

// findPartner makes another node hold an answer. It returns false if there are others, but none has agreed.
func (p *Broker) findPartner(ctx context.Context, key answers.Key) bool {
	table, peers := p.Router.Answers, slices.Clone(p.peers())
	if len(peers) == 0 {
		table.Pair(key, "")
		return true
	}
	rank := func(node string) partition.Name { return partition.NameOf(true, []byte(node+"\n"+key.Group)) }
	slices.SortFunc(peers, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	offer := func(node string, s answers.State) bool {
		return p.Holders.AskOne(ctx, node, holderRequest{State: s, Partner: p.Holders.Node}.question()) != nil
	}
	for _, node := range peers[:min(len(peers), partnerTries)] {
		before, ok := table.State(key)
		if !ok || before.Last != 0 {
			return true
		}
		if !offer(node, before) {
			continue
		}
		if after, _ := table.State(key); after.Count <= before.Count || offer(node, after) { // the node was not subscribed yet
			table.Pair(key, node)
			return true
		}
	}
	return false
}

// refreshes lets the joins of a group share one fetch of its answers.
type refreshes struct {
	mu      sync.Mutex
	waiting map[string][]func() // by group, while a fetch runs
}

// RefreshAnswers makes this node hold the open answers of a group, and sends their texts to the members. It does not wait.
// If it returns true, it later calls done, which may be nil.
func (p *Broker) RefreshAnswers(group string, done func()) (waits bool) {
	keys := p.Router.Answers.Stale(group)
	if len(keys) == 0 {
		return false
	}
	r := &p.refreshes
	r.mu.Lock()
	defer r.mu.Unlock()
	waiting, running := r.waiting[group]
	if done != nil {
		waiting = append(waiting, done)
	}
	if r.waiting == nil {
		r.waiting = map[string][]func(){}
	}
	r.waiting[group] = waiting
	if !running {
		go p.refresh(group, keys) // ends within the timeouts of its requests
	}
	return true
}

func (p *Broker) refresh(group string, keys []answers.Key) {
	inParallel(keys, func(key answers.Key) { p.holdAnswer(context.Background(), key, true) })
	r := &p.refreshes
	r.mu.Lock()
	waiting := r.waiting[group]
	delete(r.waiting, group)
	r.mu.Unlock()
	for _, done := range waiting {
		done()
	}
}

// inParallel returns when do has been called with each item.
func inParallel[T any](items []T, do func(T)) {
	const atOnce = 32
	for some := range slices.Chunk(items, atOnce) {
		var all sync.WaitGroup
		for _, item := range some {
			all.Go(func() { do(item) })
		}
		all.Wait()
	}
}
