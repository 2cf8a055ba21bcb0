package selfprobe

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testframes"
)

func TestServerFrames(t *testing.T) {
	last := func(t *testing.T, stream string) (n uint64) {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintln(w, `{"type":"hello"}`)
			fmt.Fprintln(w, stream)
		}))
		defer s.Close()
		c, err := (&dialer{addr: s.Listener.Addr().String()}).dial(t.Context(), "ann", "")
		if err != nil {
			t.Fatal(err)
		}
		defer c.close()
		for got := range c.got {
			n = got
		}
		return n
	}
	testframes.Each(t, func(t *testing.T, f testframes.Frame) {
		var want uint64
		if f.Text("user") == "ann" {
			want = uint64(f.Int("data"))
		}
		if got := last(t, f.JSON); got != want {
			t.Errorf("the probe read the number %d, want %d", got, want)
		}
		if last(t, f.JSON+"\n"+`{"seq":2,"user":"ann","data":99}`) != 99 {
			t.Error("the probe missed the next message")
		}
	})
}
