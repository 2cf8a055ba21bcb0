package broker

import (
	"errors"
	"sync"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// clientToken stands for the API token in the history of a message that a client has published.
const clientToken = "(client)"

// clientBytesMax limits the messages of clients that wait for a slot of publish.concurrency.
const clientBytesMax = 8 << 20

// clientQueue takes messages from the event loops, which must not wait.
type clientQueue struct {
	mu    sync.Mutex
	tails [][]byte
	bytes int
	added chan struct{} // holds one while there may be tails
}

func (q *clientQueue) add(tail []byte) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes >= clientBytesMax {
		return false
	}
	q.tails, q.bytes = append(q.tails, tail), q.bytes+len(tail)
	select {
	case q.added <- struct{}{}:
	default:
	}
	return true
}

func (q *clientQueue) take() (tails [][]byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	tails, q.tails, q.bytes = q.tails, nil, 0
	return tails
}

// FromClient queues a copy of a client's message to a group, and does not wait. The caller has checked the client's
// rights. The code of an error is for the client.
func (p *Broker) FromClient(m *message.Message) (code string, err error) {
	if p.draining.Load() {
		return "busy", ErrDraining
	}
	if err := p.Check(m, false); err != nil {
		return "bad_field", err
	}
	if err := p.Admit(m); err != nil {
		return "busy", err
	}
	if !p.clients.add(m.AppendTail(make([]byte, 0, m.TailLen(nil)), nil)) {
		return "busy", errors.New("too many client messages are queued on this node; try again later")
	}
	return "", nil
}

// PublishForClients publishes the messages of FromClient in order, until stop is closed. During an upgrade they
// wait, and the successor process publishes them.
func (p *Broker) PublishForClients(stop <-chan struct{}) {
	b, m := p.newBatch(), new(message.Message)
	b.token = clientToken
	for {
		select {
		case <-stop:
			return
		case <-p.clients.added:
		}
		if !p.acquireUnless(stop) {
			return
		}
		if p.moved.Load() {
			p.release()
			return
		}
		b.begin(nil)
		for _, tail := range p.clients.take() {
			if message.ParseTail(tail, m) == nil { // FromClient has written it
				b.add(m)
			}
		}
		b.post(p.Knobs.InboxWait.Get())
		p.release()
	}
}

// fieldFromClient is a field of a KindSeen record. Release 0.2.0 skips it.
const fieldFromClient = 3

func (q *clientQueue) handOver(link *handover.Link) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, tail := range q.tails {
		var e handover.Enc
		e.Bytes(fieldFromClient, tail)
		if err := link.Put(handover.KindSeen, e); err != nil {
			return err
		}
	}
	return nil
}
