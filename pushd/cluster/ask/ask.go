// Package ask puts a question to all other nodes and gathers their answers, and
// answers theirs. It does not know what is asked.
package ask

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// Bounds of questions.
const (
	patience   = time.Second     // for the answers of all
	linkMax    = 2 * time.Second // before that, for this node's links to the others
	linkPoll   = 5 * time.Millisecond
	answersMax = 8       // of this node at a time; others wait
	waitingMax = 1024    // beyond, the node is one that does not answer
	sizeMax    = 4 << 20 // bytes of an answer
	idleMax    = 16      // inboxes that are kept for each other node
)

// Asker is one node. Its methods may be called from any goroutine.
type Asker struct {
	// Expected returns the nodes that a question must reach, even if no engine knows them yet, and whether a
	// missing link is worth waiting for. Set it before the first question. If it is nil, no node is expected.
	Expected func() (nodes []string, wait bool)

	node   string
	answer func(ctx context.Context, question string) []byte

	mu    sync.Mutex
	e     *engine.Transport // nil while there is nobody to ask
	conns map[string]*conn
}

// request is a question of another node.
type request struct {
	question string
	respond  func(answer []byte) error
}

// New returns the asker of a node. answer is what the node says by itself; nil is
// nothing.
func New(node string, answer func(ctx context.Context, question string) []byte) *Asker {
	return &Asker{node: node, answer: answer, conns: map[string]*conn{}}
}

// Join asks and answers through an engine until end is called.
func (a *Asker) Join(e *engine.Transport) (end func(), err error) {
	requests := make(chan request, waitingMax)
	take := func(r request) {
		select {
		case requests <- r:
		default:
		}
	}
	endNATS, err := subscribe(e, a.node, take)
	if err != nil {
		return nil, err
	}
	endDirect := e.Serve(engine.ProtocolAsk, func(c *engine.Conn) { readQuestions(c, take) })
	ctx, cancel := context.WithCancel(context.Background())
	var workers sync.WaitGroup
	for range answersMax {
		workers.Go(func() { // ended by end
			for {
				select {
				case <-ctx.Done():
					return
				case r := <-requests:
					a.reply(ctx, r)
				}
			}
		})
	}
	a.mu.Lock()
	a.e = e
	a.mu.Unlock()
	return func() {
		a.mu.Lock()
		a.e, a.conns = nil, map[string]*conn{} // the engine closes them
		a.mu.Unlock()
		cancel()
		endDirect()
		workers.Wait()
		endNATS()
	}, nil
}

func (a *Asker) reply(ctx context.Context, r request) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if text := a.answer(ctx, r.question); text != nil && len(text) <= sizeMax {
		_ = r.respond(text) // the asking node reports this one as silent
	}
}

// Ask returns the answers of all other nodes, by name, and the names of those that
// have not answered within a second or that Await reports.
func (a *Asker) Ask(ctx context.Context, question string) (answers map[string][]byte, silent []string) {
	conns, silent := a.await(ctx)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	answers = map[string][]byte{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for name, c := range conns {
		all.Go(func() {
			text := c.ask(ctx, question)
			mu.Lock()
			defer mu.Unlock()
			if text == nil {
				silent = append(silent, name)
				return
			}
			answers[name] = text
		})
	}
	all.Wait()
	slices.Sort(silent)
	return answers, silent
}

// AskOne returns the answer of one node, nil if it has none within a second.
func (a *Asker) AskOne(ctx context.Context, node, question string) []byte {
	conns, _ := a.await(ctx)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return conns[node].ask(ctx, question)
}

// Await waits for at most two seconds until this node can send questions to all expected nodes. It returns the
// nodes that are still missing.
func (a *Asker) Await(ctx context.Context) (missing []string) {
	_, missing = a.await(ctx)
	return missing
}

func (a *Asker) await(ctx context.Context) (conns map[string]*conn, missing []string) {
	if a.Expected == nil {
		return a.others(), nil
	}
	for end := time.Now().Add(linkMax); ; time.Sleep(linkPoll) {
		expected, wait := a.Expected()
		conns, missing = a.others(), nil
		for _, node := range expected {
			if _, linked := conns[node]; !linked {
				missing = append(missing, node)
			}
		}
		if missing == nil || !wait || ctx.Err() != nil || time.Now().After(end) {
			return conns, missing
		}
	}
}

// others are connections to all of them; nil is one that cannot be.
func (a *Asker) others() map[string]*conn {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.e == nil {
		return nil
	}
	peers, _ := a.e.Peers()
	a.closeDeparted(peers)
	for _, p := range peers {
		a.dial(p)
	}
	return maps.Clone(a.conns)
}

// dial returns the connection to a peer, and opens it if necessary. The caller holds mu.
func (a *Asker) dial(p keeperapi.Peer) *conn {
	c := a.conns[p.ID]
	if c == nil || c.to.Address != p.Address || c.to.Epoch != p.Epoch { // a new process need not wait for the next attempt
		c.close()
		c = dial(a.e, p)
		a.conns[p.ID] = c
	}
	return c
}

// closeDeparted closes the connections to nodes that are not among peers. The caller holds mu.
func (a *Asker) closeDeparted(peers []keeperapi.Peer) {
	departed := maps.Clone(a.conns)
	for _, p := range peers {
		delete(departed, p.ID)
	}
	for name, c := range departed {
		delete(a.conns, name)
		c.close()
	}
}
