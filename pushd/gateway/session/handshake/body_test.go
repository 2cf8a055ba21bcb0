package handshake_test

import (
	"bytes"
	"compress/flate"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

const bodyGroups = 400

// longBody returns parameters that are larger than a head and than a client's message may be.
func longBody() string {
	var body strings.Builder
	for i := range bodyGroups {
		fmt.Fprintf(&body, "&subscribe=%s%d", strings.Repeat("g", 200), i)
	}
	return body.String()
}

func post(query, body string) string {
	return "POST" + sessiontest.Request(push.ProtoStream, query, fmt.Sprint("Content-Length: ", len(body)))[len("GET"):] + body
}

func bodyRig(t *testing.T, knobs ...string) *sessiontest.Rig {
	return sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} }, append(knobs, "groups.open", "on")...)
}

func expectAllJoined(t *testing.T, hello []byte) {
	t.Helper()
	if want := `"subscribed":[1` + strings.Repeat(",1", bodyGroups) + "]"; !bytes.Contains(hello, []byte(want)) {
		t.Errorf("the hello lacks groups: %s", hello)
	}
}

func TestGroupsInTheBodyOfAPost(t *testing.T) {
	for _, token := range []string{"u", "new-300"} { // the second login waits for keys
		r := bodyRig(t)
		c := r.Raw()
		for range 2 { // a poll keeps its socket
			c.Send(post("body=1&poll=1&subscribe=first&token="+token, longBody()))
			response := c.Response(200)
			r.Send(token, "1", slab.Meta{})
			frames, err := io.ReadAll(response.Body)
			if err != nil {
				t.Fatal(err)
			}
			expectAllJoined(t, frames)
		}
		c.Reset()
		r.Eventually("the buffers are free", func() bool { return r.Conns.Buffers.Used() == 0 })
	}
}

func TestGroupsInTheFirstMessage(t *testing.T) {
	f := func(token, header string, frames ...[]byte) {
		t.Helper()
		r := bodyRig(t, "websocket.deflate", "on")
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoWS, "body=1&subscribe=first&token="+token, header))
		c.Response(101)
		for _, frame := range frames {
			c.Send(string(frame))
		}
		hello := c.Frame().Payload
		if strings.Contains(header, "deflate") && !bytes.HasPrefix(hello, []byte("{")) {
			hello, _ = io.ReadAll(flate.NewReader(bytes.NewReader(append(hello, 0, 0, 0xff, 0xff))))
		}
		expectAllJoined(t, hello)
	}
	body := longBody()
	f("u", "X: y", wstest.Frame(true, 0, wstest.Text, body))
	f("new-300", "X: y", wstest.Frame(true, 0, wstest.Text, body))
	const continuation, pong, compressed = 0, 0xa, 4
	f("u", "X: y", wstest.Frame(false, 0, wstest.Text, body[:100]), wstest.Frame(true, 0, pong, ""), wstest.Frame(true, 0, continuation, body[100:]))

	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestSpeed)
	_, _ = w.Write([]byte(body))
	_ = w.Flush()
	f("u", "Sec-WebSocket-Extensions: permessage-deflate", wstest.Frame(true, compressed, wstest.Text, packed.String()[:packed.Len()-4]))
}

func TestRefusalAfterTheFirstMessage(t *testing.T) {
	f := func(token, body, code string, why push.CloseReason) {
		t.Helper()
		c := bodyRig(t).Raw()
		c.Send(sessiontest.Request(push.ProtoWS, "body=1", "Authorization: Bearer "+token))
		c.Response(101)
		c.Say(body)
		if got := string(c.Frame().Payload); !strings.Contains(got, `"code":"`+code+`"`) {
			t.Errorf("got %s, want the error %s", got, code)
		}
		c.ExpectClose(why)
	}
	f("late", "subscribe=a", "expired", push.CloseExpired)
	f("u", "subscribe=%", "bad_query", push.CloseBadRequest)
	f("u", "subscribe=%0A", "bad_group", push.CloseBadRequest)
}

func TestBodiesAreLimited(t *testing.T) {
	f := func(why push.CloseReason, message string, knobs ...string) {
		t.Helper()
		r := bodyRig(t, knobs...)
		c := r.Raw()
		_, _ = c.Write([]byte(sessiontest.Request(push.ProtoWS, "body=1&token=lost") + message)) // the node may close first
		r.Eventually("closed with "+why.String(), r.Closed(why))
		r.Eventually("the buffers are free", func() bool { return r.Conns.Buffers.Used() == 0 })
	}
	message := func(size int) string { return string(wstest.Frame(true, 0, wstest.Text, strings.Repeat("x", size))) }
	f(push.CloseOversize, message(wire.BodyMax + 1)[:100])
	f(push.CloseMemory, message(wire.BodyMax), "conns.buffer_bytes_max", "1MiB")
	f(push.CloseBadRequest, message(10)+message(10))
	f(push.CloseHandshakeTimeout, message(10)[:8], "handshake.timeout", "500ms")
}
