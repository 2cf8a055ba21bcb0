//go:build integration

package engine_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// echo has a node send back each message, after the name of its sender.
func echo(e *engine.Engine) (end func()) {
	return e.Serve(engine.ProtocolAsk, func(c *engine.Conn) {
		for message, err := c.Receive(); err == nil; message, err = c.Receive() {
			_ = c.Send(append([]byte(c.From+":"), message...))
		}
	})
}

func connect(t *testing.T, from *engine.Engine, to keeperapi.Peer) (*engine.Line, chan []byte) {
	t.Helper()
	received := make(chan []byte, 16)
	line, err := from.Connect(to, engine.ProtocolAsk, func(message []byte) { received <- message })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(line.Close)
	return line, received
}

func awaitWay(t *testing.T, line *engine.Line, wanted func(engine.Way) bool) engine.Way {
	t.Helper()
	for late := time.After(patience); ; {
		way, changed := line.Way()
		if wanted(way) {
			return way
		}
		select {
		case <-changed:
		case <-late:
			t.Fatalf("the line has stayed at %+v", way)
		}
	}
}

func isDirect(way engine.Way) bool { return way.Direct != nil }

func TestDirectConnectionNeedsNoServer(t *testing.T) {
	a, _ := node(t, "a", "127.0.0.1:0")
	b, atB := node(t, "b", "127.0.0.1:0")
	defer echo(b)()
	line, received := connect(t, a, atB)
	way := awaitWay(t, line, isDirect)
	for _, size := range []int{0, 1, 16380, 16381, 3 << 20} {
		message := bytes.Repeat([]byte{byte(size)}, size)
		if err := way.Direct.Send(message); err != nil {
			t.Fatal(err)
		}
		if got := <-received; !bytes.Equal(got, append([]byte("a:"), message...)) {
			t.Errorf("a message of %d bytes came back with %d", size, len(got))
		}
	}
	if a.HasServer() || b.HasServer() {
		t.Error("a node without a store has started a NATS server")
	}
}

func TestLineFindsTheNextProcess(t *testing.T) {
	a, _ := node(t, "a", "127.0.0.1:0")
	b, atB := node(t, "b", "127.0.0.1:0")
	echo(b)
	line, _ := connect(t, a, atB)
	first := awaitWay(t, line, isDirect)
	end(t, b)
	b, _ = node(t, "b", atB.Address)
	defer echo(b)()
	awaitWay(t, line, func(way engine.Way) bool { return isDirect(way) && way != first })
}

func TestNodeRefusesTheLineToAnother(t *testing.T) {
	log := make(lines, 1)
	a := open(t, engine.Config{Node: "a", Secret: []byte("secret"), Log: slog.New(slog.NewTextHandler(log, nil))})
	b, atB := node(t, "b", "127.0.0.1:0")
	defer echo(b)()
	line, _ := connect(t, a, keeperapi.Peer{ID: "c", Address: atB.Address})
	if text := <-log; !strings.Contains(text, "cannot reach") {
		t.Errorf("the log has %s", text)
	}
	if way, _ := line.Way(); way != (engine.Way{}) {
		t.Errorf("the line to c leads to b: %+v", way)
	}
}

func TestRetiredSecretClosesDirectConnections(t *testing.T) {
	for _, side := range []string{"dialing", "accepting"} {
		a, _ := node(t, "a", "127.0.0.1:0")
		b, atB := node(t, "b", "127.0.0.1:0")
		t.Cleanup(echo(b))
		line, _ := connect(t, a, atB)
		awaitWay(t, line, isDirect)
		if err := map[string]*engine.Engine{"dialing": a, "accepting": b}[side].SetSecrets("next", nil, nil); err != nil {
			t.Fatal(err)
		}
		awaitWay(t, line, func(way engine.Way) bool { return way == engine.Way{} })
	}
}

func TestFirstNATSClientFindsTheSubscriptions(t *testing.T) {
	a, _ := node(t, "a", "127.0.0.1:0")
	b, atB := node(t, "b", "127.0.0.1:0")
	stop, err := b.Subscribe("question", func(_ *nats.Conn, m *nats.Msg) { _ = m.Respond([]byte("answer")) })
	if err != nil || b.HasServer() {
		t.Fatal(err, b.HasServer())
	}
	defer stop()
	if m, err := conn(t, to(a, atB)).Request("question", nil, patience); err != nil || string(m.Data) != "answer" {
		t.Error(m, err)
	}
}
