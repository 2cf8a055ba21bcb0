package selfprobe

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pushfleet/pushfleet/client"
)

func TestARefusedProbeIsAnswered(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()
	_, err := (&dialer{addr: s.Listener.Addr().String()}).dial(t.Context(), "u", "")
	if a, ok := errors.AsType[*client.StatusError](err); !ok || a.Code != http.StatusNotFound {
		t.Errorf("a client that is not let in: %v", err)
	}
}
