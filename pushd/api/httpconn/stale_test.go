package httpconn

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

func TestOnlyOldInputOfAClosedConnectionIsDropped(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	f := func(after time.Duration, closed bool, want error) {
		t.Helper()
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		in, _ := Sides(server)
		filter := in.(*staleFilter)
		filter.after = 0
		io.WriteString(client, "POST")
		if closed {
			client.Close()
			testwait.For(time.Minute).Until(t, "the close", filter.abandoned)
		}
		filter.after = after
		if n, err := in.Read(make([]byte, 10)); err != want || (n == 0) != (want != nil) {
			t.Errorf("stale after %v, closed %t: %d bytes, %v; want %v", after, closed, n, err, want)
		}
	}
	f(0, true, ErrStale)
	f(0, false, nil)
	f(time.Hour, true, nil)
}
