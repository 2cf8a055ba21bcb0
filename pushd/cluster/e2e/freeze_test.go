//go:build e2e

package e2e

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// A node measures a freeze with its own clock, so the freeze takes real time.
func TestAbandonedRequestIsNotPublishedAfterAFreeze(t *testing.T) {
	f := startFleetOn(t, 2, func(*node) {})
	frozen := f.nodes[0]
	frozen.proc.Pause()
	c, err := net.Dial("unix", frozen.socket)
	if err != nil {
		t.Fatal(err)
	}
	const message = `{"user":"u","id":"retried elsewhere","data":1}`
	fmt.Fprintf(c, "POST /v1/send HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(message), message)
	<-time.After(4 * time.Second)
	defer c.Close()
	_ = c.(*net.UnixConn).CloseWrite() // to the node, this is a publisher that has given up
	frozen.proc.Resume()
	if response, _ := io.ReadAll(c); len(response) > 0 {
		t.Errorf("the node has served the request: %s", response)
	}
	f.healthy()
	if _, err := frozen.api.Send(t.Context(), pushdapi.Send{User: "u", Data: []byte("2")}); err != nil {
		t.Errorf("a new request fails: %v", err)
	}
}
