//go:build integration

package backlog_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
)

func TestCanceledReadIsNotExecuted(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	x.Store("ann", "", "1")
	x.Store("bob", "", "2")
	reads, err := x.Client.Conn.SubscribeSync("$JS.API.DIRECT.GET.>")
	if err != nil {
		t.Fatal(err)
	}
	canceled := store.Ask{To: "ann", Floor: true, Canceled: new(atomic.Bool)}
	canceled.Canceled.Store(true)
	got := x.Backlog.Serve(t.Context(), canceled)
	if n, _, _ := reads.Pending(); n != 0 || !errors.Is(got[0].Err, store.ErrCanceled) {
		t.Errorf("%d reads, response %+v", n, got[0])
	}
	x.Expect(x.Backlog.Serve(t.Context(), canceled, store.Ask{To: "bob", Floor: true})[1], "2")
}
