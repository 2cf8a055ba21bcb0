package ask

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// Questions pass through NATS if that is external, and to and from nodes of release 0.9.0.

// Headers of questions and answers.
const (
	headerFleet = "Push-Fleet" // of a question: engine.Transport.Tag of the asking node
	headerSize  = "Push-Size"  // of each part of an answer: the bytes of all parts
	headerRoom  = 64           // bytes that the header of a part takes at most
)

func subject(node string) string { return "push.q." + strings.ReplaceAll(node, ".", "%2E") }

// subscribe passes on the questions to a node, except those of another fleet on the same NATS.
func subscribe(t *engine.Transport, node string, take func(request)) (end func(), err error) {
	return t.Subscribe(subject(node), func(c *nats.Conn, m *nats.Msg) {
		if m.Header.Get(headerFleet) == strconv.Itoa(int(t.Tag())) {
			take(request{string(m.Data), func(answer []byte) error { return respond(c, m, answer) }})
		}
	})
}

// respond sends an answer in as many parts as the server's max_payload requires.
func respond(c *nats.Conn, question *nats.Msg, answer []byte) error {
	limit := int(c.MaxPayload())
	if len(answer) <= limit || limit <= headerRoom {
		return question.Respond(answer)
	}
	header := nats.Header{headerSize: {strconv.Itoa(len(answer))}}
	for part := range slices.Chunk(answer, limit-headerRoom) {
		if err := c.PublishMsg(&nats.Msg{Subject: question.Reply, Header: header, Data: part}); err != nil {
			return err
		}
	}
	return nil
}

// inbox is a subscription for the answers to one question at a time. It is used again, because all servers are told of
// each new subscription and of its end, which costs more than the question.
type inbox struct {
	*nats.Subscription
	conn      *nats.Conn
	questions int // so far; the reply subject ends with this number
}

func awaitConnected(ctx context.Context, c *nats.Conn) error {
	if c.IsConnected() {
		return nil
	}
	changed := c.StatusChanged(nats.CONNECTED, nats.CLOSED)
	defer c.RemoveStatusListener(changed)
	for !c.IsConnected() {
		if c.IsClosed() {
			return nats.ErrConnectionClosed
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// askThroughNATS sends a question and joins the parts of its answer. If a part is lost, it waits until ctx ends.
func (c *conn) askThroughNATS(ctx context.Context, through *nats.Conn, question string) ([]byte, error) {
	if err := awaitConnected(ctx, through); err != nil {
		return nil, err
	}
	in, err := c.takeInbox(through)
	if err != nil {
		return nil, err
	}
	in.questions++
	reply := strings.TrimSuffix(in.Subject, "*") + strconv.Itoa(in.questions)
	header := nats.Header{headerFleet: {strconv.Itoa(int(c.transport.Tag()))}}
	err = through.PublishMsg(&nats.Msg{Subject: subject(c.to.ID), Reply: reply, Header: header, Data: []byte(question)})
	var answer []byte
	if err == nil {
		answer, err = in.read(ctx, reply)
	}
	if err == nil {
		select {
		case c.idle <- in:
			return answer, nil
		default:
		}
	}
	_ = in.Unsubscribe() // fails only on a closed connection
	return answer, err
}

func (c *conn) takeInbox(through *nats.Conn) (inbox, error) {
	select {
	case in := <-c.idle:
		if in.conn == through { // any other has ended with its connection
			return in, nil
		}
	default:
	}
	s, err := through.SubscribeSync(nats.NewInbox() + ".*")
	return inbox{Subscription: s, conn: through}, err
}

// read returns the answer with a reply subject. It skips further answers to earlier questions.
func (in inbox) read(ctx context.Context, reply string) (answer []byte, err error) {
	for {
		m, err := in.NextMsgWithContext(ctx)
		if err != nil {
			return nil, err
		}
		if m.Subject != reply {
			continue
		}
		size, _ := strconv.Atoi(m.Header.Get(headerSize))
		if size == 0 {
			return append([]byte{}, m.Data...), nil // an empty answer is not nil
		}
		answer = append(answer, m.Data...)
		if len(answer) >= min(size, sizeMax) {
			return answer, nil
		}
	}
}
