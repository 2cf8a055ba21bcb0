package e2e

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
)

// call sends a request to the server API, and returns the body of the response whatever its status.
func (n *node) call(method, path, body string) string {
	n.t.Helper()
	req, err := http.NewRequest(method, "http://node"+path, strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	res, err := n.client.Do(req)
	if err != nil {
		n.t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		n.t.Fatal(err)
	}
	return string(text)
}

// store sends a stored message as soon as the store takes it, and returns the response.
func (n *node) store(target, id, data string) (response string) {
	n.t.Helper()
	n.eventually("the store takes "+id, func() bool {
		response = n.call("POST", "/v1/send", `{`+target+`,"class":"stored","id":"`+id+`","data":`+data+`}`)
		return strings.Contains(response, `"seq"`)
	})
	return response
}

// socket is a WebSocket client that keeps every frame it has read.
type socket struct {
	n      *node
	conn   net.Conn
	in     io.ReadWriter
	frames []string
}

func (n *node) dial(query string) *socket {
	n.t.Helper()
	var stats struct{ Clients []string }
	if err := json.Unmarshal([]byte(n.get("/v1/stats")), &stats); err != nil || len(stats.Clients) == 0 {
		n.t.Fatal("where clients connect to: ", err)
	}
	conn, buffered, _, err := ws.Dial(n.t.Context(), "ws://"+stats.Clients[0]+"/connect?resume=1&"+query)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { conn.Close() })
	s := &socket{n: n, conn: conn, in: conn}
	if buffered != nil {
		s.in = struct {
			io.Reader
			io.Writer
		}{buffered, conn}
	}
	s.until(`"type":"hello"`)
	return s
}

func (s *socket) send(command string) {
	s.n.t.Helper()
	if err := wsutil.WriteClientText(s.conn, []byte(command)); err != nil {
		s.n.t.Fatal(err)
	}
}

// until reads until a frame contains the text, and returns that frame.
func (s *socket) until(text string) string {
	s.n.t.Helper()
	s.conn.SetReadDeadline(time.Now().Add(patience))
	for {
		frame, err := wsutil.ReadServerText(s.in)
		if err != nil {
			s.n.t.Fatalf("no frame with %s: %v, after %q", text, err, s.frames)
		}
		if s.frames = append(s.frames, string(frame)); strings.Contains(string(frame), text) {
			return string(frame)
		}
	}
}

// frame has the fields that the tests look at.
type frame struct{ Type, ID, Pos string }

func parseFrame(text string) (f frame) {
	json.Unmarshal([]byte(text), &f) // a frame that is no JSON has no fields, which the caller notices
	return f
}

// ids lists the messages and gaps that the client has read.
func (s *socket) ids() string {
	var ids []string
	for _, text := range s.frames {
		if f := parseFrame(text); f.ID != "" {
			ids = append(ids, f.ID)
		} else if f.Type == "gap" {
			ids = append(ids, "gap")
		}
	}
	return strings.Join(ids, " ")
}
