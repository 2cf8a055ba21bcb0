// Package catchup copies the revocations that a node lacks from other nodes. It repairs whatever a back end's call and
// the links did not deliver, however long ago that was.
//
// A node compares one digest of its record with that of another node. If they differ, it compares the digests of the
// parts, and fetches the parts that differ. While it may lack a revocation, it holds messages back (standing.go).
package catchup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

// Question begins the questions between nodes that are for Answer.
const Question = "revocations="

const (
	askDigests = Question + "digests %x" // with the digest of the whole record
	askPart    = Question + "part %d %d" // with the number of entries to skip

	// A response begins with one of these.
	responseLast = '.'
	responseMore = '+'
	// responseBehind is the whole response of a gateway that has yet to copy the record itself.
	responseBehind = '?'

	pageBytes     = 512 << 10
	compareEvery  = 5 * time.Second
	retryEvery    = 50 * time.Millisecond // while messages wait
	partsTogether = 4
	// sources is how many nodes a node asks when it may be behind. One of them may have been away too.
	sources = 3
)

// Config is the input of New.
type Config struct {
	Record *revocation.Record
	// Peers returns the other nodes that this node reaches.
	Peers func() []string
	// Ask returns the response of a node, or nil.
	Ask func(ctx context.Context, node, question string) []byte
	// Applied returns when the entries that the record has adopted are in force for open connections.
	Applied func(context.Context)
	// Release is called when messages no longer have to wait. It must not wait.
	Release func()
	// Silence returns the time after which a link fails.
	Silence func() time.Duration
	// IsGateway reports whether the node is a gateway.
	IsGateway func() bool
}

// Puller is one node's part. Its methods may be called from any goroutine.
type Puller struct {
	standing
	config Config
	behind atomic.Bool
	wake   chan struct{}

	pulling sync.Mutex
	// copied has the digests of the parts that were last copied from some nodes. A part can still differ afterwards, if
	// the other node keeps entries for longer.
	copied      map[string][]uint64
	copiedSince time.Time
}

// New returns a Puller.
func New(c Config) *Puller {
	p := &Puller{config: c, wake: make(chan struct{}, 1)}
	p.began, p.stallMax = time.Now(), func() time.Duration { return c.Silence() / 2 }
	p.changed = func() {
		if !p.Holds() {
			go c.Release() // the caller may hold the fleet's lock
			return
		}
		select {
		case p.wake <- struct{}{}:
		default:
		}
	}
	return p
}

// SetBehind says that the node has been away from its fleet, and must not serve before it has compared its record.
func (p *Puller) SetBehind() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.doubt(nil, time.Time{})
	p.behind.Store(true)
}

// ServeAlone ends Behind for a node that reaches nobody. It stays in doubt.
func (p *Puller) ServeAlone() { p.behind.Store(false) }

// Behind reports whether the node has not finished a copy since SetBehind.
func (p *Puller) Behind() bool { return p.behind.Load() }

// CatchUp copies from some nodes that this node has missed, and returns when their entries are in force.
func (p *Puller) CatchUp(ctx context.Context) {
	peers := p.config.Peers()
	rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	nodes := p.untrusted(peers)
	if len(nodes) == 0 && (p.Behind() || p.Holds()) { // a node that is out of reach has stored a message
		nodes = peers
	}
	if p.pullFrom(ctx, nodes[:min(sources, len(nodes))]) {
		p.behind.Store(false)
	}
}

// pullFrom reports whether the node has all entries of one of the nodes. It does not wait for a silent node before it
// copies from another. It copies from one node after another, because the first usually has all.
func (p *Puller) pullFrom(ctx context.Context, nodes []string) (complete bool) {
	if len(nodes) == 0 {
		return false
	}
	question := fmt.Sprintf(askDigests, sum(p.config.Record.Digests()))
	var some atomic.Bool
	var asking sync.WaitGroup
	for _, node := range nodes {
		asking.Go(func() {
			asked := time.Now()
			if p.pullParts(ctx, node, p.config.Ask(ctx, node, question)) {
				p.config.Applied(ctx)
				some.CompareAndSwap(false, ctx.Err() == nil && p.trust(node, asked))
			}
		})
	}
	asking.Wait()
	return some.Load()
}

// pullParts takes a node's response to askDigests, and reports whether this node now has all its entries.
func (p *Puller) pullParts(ctx context.Context, node string, response []byte) bool {
	if len(response) != 1+8*revocation.Parts {
		return string(response) == string(responseLast)
	}
	p.pulling.Lock()
	defer p.pulling.Unlock()
	copied := p.copiedFrom(node)
	parts, ctx := errgroup.WithContext(ctx)
	parts.SetLimit(partsTogether)
	for part, own := range p.config.Record.Digests() {
		theirs := binary.LittleEndian.Uint64(response[1+8*part:])
		if theirs == own || theirs == 0 || theirs == copied[part] {
			continue
		}
		parts.Go(func() error {
			err := p.pullPart(ctx, node, part)
			if err == nil {
				copied[part] = theirs
			}
			return err
		})
	}
	return parts.Wait() == nil
}

// copiedFrom needs p.pulling. It forgets all nodes now and then, which limits its memory.
func (p *Puller) copiedFrom(node string) []uint64 {
	if time.Since(p.copiedSince) > 10*time.Minute || len(p.copied) > 16 {
		p.copied, p.copiedSince = map[string][]uint64{}, time.Now()
	}
	if p.copied[node] == nil {
		p.copied[node] = make([]uint64, revocation.Parts)
	}
	return p.copied[node]
}

var errSilent = errors.New("the node has not responded")

func (p *Puller) pullPart(ctx context.Context, node string, part int) error {
	for skip := 0; ctx.Err() == nil; {
		page := p.config.Ask(ctx, node, fmt.Sprintf(askPart, part, skip))
		if len(page) == 0 {
			break
		}
		for line := range bytes.Lines(page[1:]) {
			skip++
			if e, ok := revocation.ParseLine(line); ok {
				p.config.Record.Adopt(e)
			}
		}
		if page[0] != responseMore || len(page) == 1 {
			return nil
		}
	}
	return errSilent
}

func sum(digests []uint64) (all uint64) {
	for _, d := range digests {
		all ^= d
	}
	return all
}

// Answer responds to another node's question. It returns nil for a malformed question.
func (p *Puller) Answer(question string) []byte {
	response := []byte{responseLast}
	var theirs uint64
	if _, err := fmt.Sscanf(question, askDigests, &theirs); err == nil {
		if p.Behind() && p.config.IsGateway() { // hosts that start together must compare with each other
			return []byte{responseBehind}
		}
		if own := p.config.Record.Digests(); sum(own) != theirs {
			response, _ = binary.Append(response, binary.LittleEndian, own) // the numbers have a fixed size
		}
		return response
	}
	var part, skip int
	if _, err := fmt.Sscanf(question, askPart, &part, &skip); err != nil || part < 0 || part >= revocation.Parts || skip < 0 {
		return nil
	}
	response, more := p.config.Record.AppendLines(response, part, skip, pageBytes)
	if more {
		response[0] = responseMore
	}
	return response
}

// Run keeps the record complete until stop is closed. It compares at once while messages wait, with a node that has
// become reachable within a second, and with a random node every few seconds.
func (p *Puller) Run(stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-stop; cancel() }() // ends with Run
	var before []string
	for compared := time.Now(); ; {
		next := pulse.After(time.Second)
		if p.Holds() {
			next = time.After(retryEvery)
		}
		select {
		case <-stop:
			return
		case <-p.wake:
		case <-next:
		}
		peers := slices.Sorted(slices.Values(p.config.Peers()))
		fresh := slices.DeleteFunc(slices.Clone(peers), func(node string) bool {
			_, known := slices.BinarySearch(before, node)
			return known
		})
		before = peers
		switch {
		case p.Behind() || p.Holds() || len(p.untrusted(peers)) > 0:
			p.CatchUp(ctx)
		case len(fresh) > 0:
			p.pullFrom(ctx, fresh[:min(sources, len(fresh))])
		case len(peers) > 0 && time.Since(compared) >= compareEvery:
			compared = time.Now()
			p.pullFrom(ctx, []string{peers[rand.IntN(len(peers))]})
		}
	}
}
