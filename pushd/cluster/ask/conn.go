package ask

import (
	"context"
	"encoding/binary"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// conn puts questions to one node. On a direct connection, a question and its answer begin with the same number.
type conn struct {
	to        keeperapi.Peer
	transport *engine.Transport
	line      *engine.Line
	idle      chan inbox // see nats.go

	mu      sync.Mutex
	number  uint64
	waiting map[uint64]chan []byte
}

const numberSize = 8

// dial returns nil if the engine is closing.
func dial(t *engine.Transport, p keeperapi.Peer) *conn {
	c := &conn{to: p, transport: t, idle: make(chan inbox, idleMax), waiting: map[uint64]chan []byte{}}
	line, err := t.Connect(p, engine.ProtocolAsk, c.receive)
	if err != nil {
		return nil
	}
	c.line = line
	return c
}

func (c *conn) close() {
	if c != nil {
		c.line.Close()
	}
}

// ask waits for a connection, and then for the answer. It returns nil if ctx ends first.
func (c *conn) ask(ctx context.Context, question string) []byte {
	for c != nil {
		way, changed := c.line.Way()
		switch {
		case way.Direct != nil:
			return c.askDirectly(ctx, way.Direct, question)
		case way.NATS != nil:
			answer, _ := c.askThroughNATS(ctx, way.NATS, question)
			return answer
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

func (c *conn) askDirectly(ctx context.Context, direct *engine.Conn, question string) []byte {
	answer := make(chan []byte, 1)
	c.mu.Lock()
	c.number++
	number := c.number
	c.waiting[number] = answer
	c.mu.Unlock()
	defer c.take(number)
	go func() { // it may wait for a node that has stopped reading, until the kernel ends the connection
		_ = direct.Send(append(binary.LittleEndian.AppendUint64(nil, number), question...))
	}()
	select {
	case text := <-answer:
		return text
	case <-ctx.Done():
		return nil
	}
}

// take returns the channel of a question that still waits, or nil.
func (c *conn) take(number uint64) chan []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer delete(c.waiting, number)
	return c.waiting[number]
}

func (c *conn) receive(message []byte) {
	if len(message) < numberSize {
		return
	}
	if answer := c.take(binary.LittleEndian.Uint64(message)); answer != nil {
		answer <- message[numberSize:]
	}
}

// readQuestions passes on the questions of a direct connection until it ends.
func readQuestions(c *engine.Conn, take func(request)) {
	for {
		message, err := c.Receive()
		if err != nil || len(message) < numberSize {
			return
		}
		take(request{string(message[numberSize:]), func(answer []byte) error {
			return c.Send(append(message[:numberSize:numberSize], answer...))
		}})
	}
}
