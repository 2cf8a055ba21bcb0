package broker

import (
	"errors"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// clientToken stands for the API token in the history of a message that a client has published.
const clientToken = "(client)"

// clientBytesMax limits the messages of clients that wait for a slot of publish.concurrency, or for an earlier message.
const clientBytesMax = 8 << 20

// clientMessage is a message that a client has published.
type clientMessage struct {
	tail   []byte
	sender push.Handle // 0 if the predecessor process did not name it
	queued int64       // on the node's clock
}

// clientQueue takes messages from the event loops, which must not wait.
type clientQueue struct {
	mu       sync.Mutex
	messages []clientMessage
	bytes    int
	added    chan struct{} // holds one while there may be work
}

func (q *clientQueue) add(m clientMessage) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes >= clientBytesMax {
		return false
	}
	q.messages, q.bytes = append(q.messages, m), q.bytes+len(m.tail)
	q.wake()
	return true
}

func (q *clientQueue) wake() {
	select {
	case q.added <- struct{}{}:
	default:
	}
}

func (q *clientQueue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes == 0
}

// offer calls take for each message in order, without holding the lock, and keeps the messages that it declines.
func (q *clientQueue) offer(take func(clientMessage) bool) {
	q.mu.Lock()
	all := q.messages
	q.messages = nil
	q.mu.Unlock()
	var declined []clientMessage
	freed := 0
	for _, m := range all {
		taken := take(m)
		if taken {
			freed += len(m.tail)
		} else {
			declined = append(declined, m)
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.messages, q.bytes = append(declined, q.messages...), q.bytes-freed
}

// FromClient queues a copy of a client's message to a group, and does not wait. The caller has checked the client's
// rights. The code of an error is for the client.
func (p *Broker) FromClient(sender push.Handle, m *message.Message) (code string, err error) {
	if p.draining.Load() {
		return "busy", ErrDraining
	}
	if err := p.Check(m, false); err != nil {
		return "bad_field", err
	}
	if err := p.Admit(m); err != nil {
		return "busy", err
	}
	added := p.clients.add(clientMessage{m.AppendTail(make([]byte, 0, m.TailLen(nil)), nil), sender, p.Clock()})
	if !added {
		return "busy", errors.New("too many client messages are queued on this node; try again later")
	}
	p.countAccepted(m)
	return "", nil
}

// PublishForClients publishes the messages of FromClient in each sender's order, until stop is closed. During an
// upgrade they wait, and the successor process publishes them.
func (p *Broker) PublishForClients(stop <-chan struct{}) {
	in, m := p.newIntake(Caller{Token: clientToken}), new(message.Message)
	order := newClientOrder()
	defer order.close()
	timeout := time.AfterFunc(0, p.clients.wake)
	defer timeout.Stop()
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
		wait := int64(p.Knobs.Wait.Get())
		rcpt := order.begin(p.Receipts, p.Clock())
		in.begin(p.Clock(), rcpt)
		due := in.addFromClients(order, m, wait)
		in.post(false)
		p.release()
		order.seal(in.at+wait, p.clients.wake)
		if order.sealed.receipt != nil {
			timeout.Reset(time.Duration(min(due, order.until) - p.Clock()))
		}
	}
}

// addFromClients adds the queued messages that cannot overtake an earlier message of their sender, or have waited
// for wait nanoseconds. It returns when the next of the other messages is due. m is scratch space.
func (in *intake) addFromClients(order *clientOrder, m *message.Message, wait int64) (due int64) {
	due = in.at + wait
	waiting := map[push.Handle]bool{}
	in.p.clients.offer(func(c clientMessage) bool {
		if waiting[c.sender] {
			return false
		}
		err := message.ParseTail(c.tail, m)
		if err != nil { // FromClient has written it
			return true
		}
		if c.sender != 0 && in.at < c.queued+wait && order.mayOvertake(c.sender, m.Group.Val) {
			waiting[c.sender] = true
			due = min(due, c.queued+wait)
			return false
		}
		order.open.groups[c.sender] = string(m.Group.Val)
		in.add(m)
		return true
	})
	return due
}

func (q *clientQueue) handOver(link *handover.Link) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, m := range q.messages {
		e := handover.Encode(&seenRecord{sender: m.sender, fromClient: m.tail})
		if err := link.Put(handover.KindSeen, e); err != nil {
			return err
		}
	}
	return nil
}
