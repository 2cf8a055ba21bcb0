package conn

import (
	"strconv"
	"testing"
)

func TestClientNamesAreLimitedAndFreed(t *testing.T) {
	const n = clientsMax + 10
	r := &Records{clients: clients{of: make([]clientRef, n), ids: map[Client]uint16{}}}
	for _, prefix := range []string{"a", "b"} {
		for slot := range n {
			r.SetClient(uint32(slot), Client{Name: prefix + strconv.Itoa(slot)})
		}
		if r.Client(7).Name != prefix+"7" || r.Client(n-1).Name != "(other)" || len(r.clients.entries) != clientsMax+1 {
			t.Fatalf("%v, %v, %d entries", r.Client(7), r.Client(n-1), len(r.clients.entries))
		}
		for slot := range uint32(n) {
			r.SetClient(slot, Client{})
		}
	}
}
