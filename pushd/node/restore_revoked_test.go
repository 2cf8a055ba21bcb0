//go:build integration

package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// The second node stands for a fleet that was lost whole, and gets the revocations as a later backup would have them.
func TestRestoreBringsBackNothingThatWasTakenBack(t *testing.T) {
	t.Parallel()
	first := startWithTokens(t, withInbox)
	api, ctx := backEnd(first), t.Context()
	for _, user := range []string{"kept", "erased"} {
		store(t, first, user, "text for "+user)
	}
	for _, group := range []string{"stays", "unfollowed", "removed"} {
		if err := errors.Join(errorOf(api.Follow(ctx, "bob", group)), errorOf(api.Follow(ctx, "erased", group))); err != nil {
			t.Fatal(err)
		}
	}
	job := pushdapi.JobOrder{Send: pushdapi.Send{ID: "sale", Users: strings.Fields("a b c d e f g h i j k l m n o p erased"), Data: []byte("1")}, Rate: 1}
	if err := errors.Join(errorOf(first.API.StartJob(ctx, job)), errorOf(first.API.ChangeJob(ctx, "sale", pushdapi.JobChange{State: pushdapi.JobPaused}))); err != nil {
		t.Fatal(err)
	}
	file, oldToken := backUp(t, first), tokenOf(backend.Claims{User: "changed"})

	err := errors.Join(errorOf(first.API.Erase(ctx, "erased")), errorOf(api.Unfollow(ctx, "bob", "unfollowed")),
		errorOf(api.RemoveMember(ctx, "removed", "bob")), errorOf(api.RevokeTokens(ctx, "changed")))
	if err != nil {
		t.Fatal(err)
	}
	export, err := first.API.ExportRevocations(ctx)
	if err != nil {
		t.Fatal(err)
	}
	second := startWithTokens(t, withInbox)
	store(t, second, "nobody", "the store is open")
	if err := second.API.ImportRevocations(ctx, strings.NewReader(export+"damaged\n")); err == nil || loginStatus(t, second, oldToken) != 200 {
		t.Errorf("a damaged export was imported: %v", err)
	}
	if err := second.API.ImportRevocations(ctx, strings.NewReader(export)); err != nil {
		t.Fatal(err)
	}

	for name, n := range map[string]*testnode.Node{"running fleet": first, "new fleet": second} {
		restore(t, n, file)
		if after := string(backUp(t, n)); !strings.Contains(after, "text for kept") || strings.Contains(after, "erased") {
			t.Errorf("%s: the store has %q", name, after)
		}
		if groups, err := backEnd(n).Follows(ctx, "bob"); err != nil || !slices.Equal(groups, []string{"stays"}) {
			t.Errorf("%s: bob follows %q, %v", name, groups, err)
		}
		if status := loginStatus(t, n, oldToken); status != 401 {
			t.Errorf("%s: a revoked token gets status %d", name, status)
		}
	}
}

// Any node may serve the next restore, and the node that took the call may be gone by then.
func TestUnfollowIsOnAllNodesWhenItReturns(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string, inbox int) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = name, keepers.Addresses(), "127.0.0.1:0", inbox
		})
	}
	holder, entry, ctx := start("holder", 1), start("entry", 0), t.Context()
	for i := range 5 { // the nodes also compare their records now and then
		group := fmt.Sprint("room", i)
		waitFor(t, "the nodes share the store", func() bool { return errorOf(backEnd(entry).Follow(ctx, "bob", group)) == nil })
		if _, err := backEnd(entry).Unfollow(ctx, "bob", group); err != nil {
			t.Fatal(err)
		}
		if export, err := holder.API.ExportRevocations(ctx); err != nil || strings.Count(export, "\n") <= i {
			t.Fatalf("after %d calls, the other node has %q, %v", i+1, export, err)
		}
	}
}
