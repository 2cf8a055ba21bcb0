package ask

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
)

// Headers of questions and answers.
const (
	headerFleet = "Push-Fleet" // of a question: engine.Transport.Tag of the asking node
	headerSize  = "Push-Size"  // of each part of an answer: the bytes of all parts
	headerRoom  = 64           // bytes that the header of a part takes at most
)

// foreign reports whether a question comes from another fleet on the same NATS.
func foreign(question *nats.Msg, tag uint16) bool {
	return question.Header.Get(headerFleet) != strconv.Itoa(int(tag))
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
	questions int // so far; the reply subject ends with this number
}

// request sends a question and joins the parts of its answer. If a part is lost, it waits until ctx ends.
func (c conn) request(ctx context.Context, question string) ([]byte, error) {
	in, err := c.takeInbox()
	if err != nil {
		return nil, err
	}
	in.questions++
	reply := strings.TrimSuffix(in.Subject, "*") + strconv.Itoa(in.questions)
	header := nats.Header{headerFleet: {strconv.Itoa(int(c.tag))}}
	err = c.PublishMsg(&nats.Msg{Subject: subject(c.to.ID), Reply: reply, Header: header, Data: []byte(question)})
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

func (c conn) takeInbox() (inbox, error) {
	select {
	case in := <-c.idle:
		return in, nil
	default:
		s, err := c.SubscribeSync(nats.NewInbox() + ".*")
		return inbox{Subscription: s}, err
	}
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
			return m.Data, nil
		}
		answer = append(answer, m.Data...)
		if len(answer) >= min(size, sizeMax) {
			return answer, nil
		}
	}
}
