//go:build integration

package erase

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestInterruptedErasureIsAProblemUntilItIsRepeated(t *testing.T) {
	t.Parallel()
	node := inboxtest.Open(t, inboxtest.NewServer(t))
	node.Store("ann", "", "private")
	erase := func(user string) uint64 {
		t.Helper()
		done, err := node.Maintenance.Erase(t.Context(), user, recipients)
		if err != nil {
			t.Fatal(err)
		}
		return done.Entry
	}
	last := erase("ann")
	log, err := node.Client.JS.Stream(t.Context(), streams.Erasures)
	if err == nil {
		err = log.DeleteMsg(t.Context(), last) // as if the erasing node had crashed before it wrote that entry
	}
	if err != nil {
		t.Fatal(err)
	}
	erase("bob")

	e := New(Config{Inbox: func(context.Context, string) *inbox.Inbox { return node.Inbox }})
	var unfinished maintenance.Unfinished
	reported := func() bool {
		e.checkUnfinished(t.Context(), &unfinished)
		return e.Problem(time.Now().Add(2*waitMax)) != nil
	}
	node.Await("the problem", reported)
	if p := e.Problem(time.Now().Add(2 * waitMax)); p.Code != pushdapi.ProblemEraseFailed || !strings.Contains(p.Message, "pushctl erase") {
		t.Errorf("got %+v", p)
	}
	if p := e.Problem(unfinished.Oldest().Add(time.Second)); p != nil {
		t.Errorf("an erasure that may still be running is reported: %+v", p)
	}
	erase("ann")
	node.Await("the end of the problem", func() bool { return !reported() })
}

func TestErasureOutlastsItsCaller(t *testing.T) {
	t.Parallel()
	node := inboxtest.Open(t, inboxtest.NewServer(t))
	node.Store("ann", "", "private")
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	if _, err := node.Client.Conn.Subscribe(streams.ErasureSubject, func(*nats.Msg) { hangUp() }); err != nil {
		t.Fatal(err)
	}
	if _, err := node.Maintenance.Erase(ctx, "ann", recipients); err != nil {
		t.Fatal(err)
	}
	if owed, err := node.Maintenance.Erasures(t.Context(), 0, recipients); err != nil || len(owed.Finished) != 1 {
		t.Errorf("the replicas find %d finished erasures: %v", len(owed.Finished), err)
	}
}
