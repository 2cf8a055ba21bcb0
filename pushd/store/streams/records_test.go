//go:build integration

package streams_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
)

func TestFirstRecordCreatesItsStream(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.timeout", "30s")
	for _, want := range []bool{true, false} {
		written, err := x.Client.Put(t.Context(), "key", []byte("1"), 0)
		if err != nil || written != want {
			t.Errorf("written: %v, %v; want %v", written, err, want)
		}
	}
}
