// Package apptest plays the node that commands ask in tests.
package apptest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"golang.org/x/sys/unix"
)

// Reserve returns an address at which nobody listens, and nobody else can until
// it is freed.
func Reserve() (addr string, free func(), err error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", nil, err
	}
	free = func() { unix.Close(fd) }
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		free()
		return "", nil, err
	}
	a, err := unix.Getsockname(fd)
	if err != nil {
		free()
		return "", nil, err
	}
	return fmt.Sprintf("127.0.0.1:%d", a.(*unix.SockaddrInet4).Port), free, nil
}

// Dead is such an address for a test.
func Dead(t *testing.T) string {
	t.Helper()
	addr, free, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(free)
	return addr
}

// Answer writes a document as a node does.
func Answer(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(v)
}

// Refuse writes an error as a node does.
func Refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	Answer(w, pushdapi.Error{Code: code, Message: message})
}
