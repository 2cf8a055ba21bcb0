// Package catchup copies the revocations that a node lacks from other nodes. It repairs whatever a back end's call and
// the links did not deliver, however long ago that was.
//
// A node compares one digest of its record with that of another node. If they differ, it compares the digests of the
// parts, and fetches the parts that differ. Nodes of release 0.8.0 do not respond.
package catchup

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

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

	pageBytes    = 512 << 10
	compareEvery = 5 * time.Second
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
}

// Puller is one node's part. Its methods may be called from any goroutine.
type Puller struct {
	config Config
	behind atomic.Bool
}

// New returns a Puller.
func New(c Config) *Puller { return &Puller{config: c} }

// SetBehind says that the node may have missed revocations.
func (p *Puller) SetBehind() { p.behind.Store(true) }

// Behind reports whether the node has not reached another node since SetBehind.
func (p *Puller) Behind() bool { return p.behind.Load() }

// CatchUp copies from some nodes, and returns when their entries are in force.
func (p *Puller) CatchUp(ctx context.Context) {
	peers := p.config.Peers()
	rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	p.pullFrom(ctx, peers[:min(sources, len(peers))])
	if len(peers) > 0 && ctx.Err() == nil {
		p.behind.Store(false)
	}
}

// pullFrom waits for silent nodes together. It fetches from one node after another, because the first usually has all.
func (p *Puller) pullFrom(ctx context.Context, nodes []string) {
	own := p.config.Record.Digests()
	theirs := make([][]byte, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { theirs[i] = p.config.Ask(ctx, node, fmt.Sprintf(askDigests, sum(own))) })
	}
	asking.Wait()
	for i, node := range nodes {
		if len(theirs[i]) == 1+8*revocation.Parts {
			p.pullParts(ctx, node, theirs[i][1:])
		}
	}
}

func (p *Puller) pullParts(ctx context.Context, node string, digests []byte) {
	for part, own := range p.config.Record.Digests() {
		theirs := binary.LittleEndian.Uint64(digests[8*part:])
		if theirs != own && theirs != 0 && !p.pullPart(ctx, node, part) {
			return
		}
	}
}

// pullPart reports whether the node has responded.
func (p *Puller) pullPart(ctx context.Context, node string, part int) bool {
	for skip := 0; ; {
		page := p.config.Ask(ctx, node, fmt.Sprintf(askPart, part, skip))
		if len(page) == 0 {
			return false
		}
		for line := range bytes.Lines(page[1:]) {
			skip++
			if e, ok := revocation.ParseLine(line); ok {
				p.config.Record.Adopt(e)
			}
		}
		if page[0] != responseMore || len(page) == 1 {
			return true
		}
	}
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
		if own := p.config.Record.Digests(); sum(own) != theirs {
			response, _ = binary.Append(response, binary.LittleEndian, own) // the numbers have a fixed size
		}
		return response
	}
	var part, skip int
	if _, err := fmt.Sscanf(question, askPart, &part, &skip); err != nil || part < 0 || part >= revocation.Parts || skip < 0 {
		return nil
	}
	entries := p.config.Record.Part(part)
	for _, e := range entries[min(skip, len(entries)):] {
		if len(response) >= pageBytes {
			response[0] = responseMore
			break
		}
		response = e.AppendLine(response)
	}
	return response
}

// Run keeps the record complete until stop is closed. It compares with a node that has become reachable within a
// second, and with a random node every few seconds.
func (p *Puller) Run(stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-stop; cancel() }() // ends with Run
	var before []string
	for compared := time.Now(); ; {
		select {
		case <-stop:
			return
		case <-pulse.After(time.Second):
		}
		peers := slices.Sorted(slices.Values(p.config.Peers()))
		fresh := slices.DeleteFunc(slices.Clone(peers), func(node string) bool {
			_, known := slices.BinarySearch(before, node)
			return known
		})
		before = peers
		switch {
		case p.Behind():
			p.CatchUp(ctx)
		case len(fresh) > 0:
			p.pullFrom(ctx, fresh[:min(sources, len(fresh))])
		case len(peers) > 0 && time.Since(compared) >= compareEvery:
			compared = time.Now()
			p.pullFrom(ctx, []string{peers[rand.IntN(len(peers))]})
		}
	}
}
