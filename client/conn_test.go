package client

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gobwas/ws"
)

// serveOneFrame sends a frame in the requested protocol, and is then silent until the client leaves.
func serveOneFrame(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Header.Get("Authorization") != "Bearer good":
		http.Error(w, "bad token", http.StatusUnauthorized)
		return
	case r.Header.Get("Upgrade") != "":
		conn, _, _, err := ws.UpgradeHTTP(r, w)
		if err != nil {
			return
		}
		defer conn.Close()
		_ = ws.WriteFrame(conn, ws.NewPingFrame(nil))
		_ = ws.WriteFrame(conn, ws.NewTextFrame([]byte(`{"seq": 1}`)))
		_, _ = io.Copy(io.Discard, conn)
		return
	case r.Header.Get("Accept") == "text/event-stream":
		fmt.Fprint(w, ": ping\n\nid: 7\ndata: {\"seq\": 1}\n\n")
	default:
		fmt.Fprint(w, "\n{\"seq\": 1}\n")
	}
	w.(http.Flusher).Flush()
	<-r.Context().Done()
}

func TestConn(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(serveOneFrame))
	defer server.Close()
	for _, protocol := range []string{"ws", "sse", "stream"} {
		t.Run(protocol, func(t *testing.T) {
			_, err := Dial(t.Context(), server.URL, DialOptions{Protocol: protocol})
			if e, ok := errors.AsType[*StatusError](err); !ok || e.Code != http.StatusUnauthorized || string(e.Body) != "bad token\n" {
				t.Errorf("without a token: %v", err)
			}
			c, err := Dial(t.Context(), server.URL, DialOptions{Protocol: protocol, Token: "good"})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if frame, err := c.Next(time.Minute); string(frame) != `{"seq": 1}` {
				t.Errorf("got %q, %v", frame, err)
			}
			if _, err := c.Next(time.Millisecond); !errors.Is(err, errIdle) {
				t.Errorf("a silent server: %v", err)
			}
		})
	}
}
