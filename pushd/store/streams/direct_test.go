package streams

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// A batch is many messages of core NATS, any of which may be lost when a connection breaks.
func TestBatchWithALostPartFails(t *testing.T) {
	parts := []*nats.Msg{
		{Header: nats.Header{"Nats-Sequence": {"5"}, "Nats-Last-Sequence": {"0"}}, Data: []byte("1")},
		{Header: nats.Header{"Nats-Sequence": {"9"}, "Nats-Last-Sequence": {"5"}}, Data: []byte("2")},
		{Header: nats.Header{"Status": {statusEndOfBatch}, "Nats-Last-Sequence": {"9"}}},
	}
	f := func(want error, received ...int) {
		t.Helper()
		call := make(chan *nats.Msg, len(parts))
		for _, i := range received {
			call <- parts[i]
		}
		if _, err := readBatch(t.Context(), call, func(Direct) {}); !errors.Is(err, want) {
			t.Errorf("with the parts %v: %v, want %v", received, err, want)
		}
	}
	f(nil, 0, 1, 2)
	f(store.ErrUnavailable, 1, 2)
	f(store.ErrUnavailable, 0, 2)
}
