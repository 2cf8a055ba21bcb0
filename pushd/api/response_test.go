package api

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
)

// writes records each write separately.
type writes []string

func (w *writes) Write(b []byte) (int, error) {
	*w = append(*w, string(b))
	return len(b), nil
}

// Caddy can drop the rest of a response whose head has arrived first.
func TestShortHeldResponseTakesOneWrite(t *testing.T) {
	conn, other := net.Pipe()
	defer conn.Close()
	defer other.Close()
	for _, chunked := range []bool{true, false} {
		for _, earlier := range []string{"", "first\n", strings.Repeat("many\n", heldBlock/4)} {
			var got writes
			held := &heldResponse{next: &streamResponse{conn: conn, out: &got, chunked: chunked}}
			held.write([]byte(earlier))
			held.end(200, []byte("last\n"))
			if len(earlier) < heldBlock && len(got) != 1 {
				t.Errorf("got the writes %q", got)
			}
			r, err := http.ReadResponse(bufio.NewReader(strings.NewReader(strings.Join(got, ""))), nil)
			if err != nil {
				t.Fatal(err)
			}
			if body, err := io.ReadAll(r.Body); err != nil || string(body) != earlier+"last\n" {
				t.Errorf("chunked %v: got %d bytes after %d earlier ones, %v", chunked, len(body), len(earlier), err)
			}
		}
	}
}
