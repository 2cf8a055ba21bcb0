//go:build integration

package node_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestFollowingManyGroupsIsAllOrNothing(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, withInbox)
	store(t, n, "bob", "the store is open")
	var groups []string
	for i := range 260 {
		groups = append(groups, fmt.Sprintf("team-%03d", i))
	}
	if _, err := n.API.RemoveMember(t.Context(), groups[249], "ann"); err != nil {
		t.Fatal(err)
	}
	f := func(accepted bool, want []string, more ...string) {
		t.Helper()
		_, err := backEnd(n).FollowAll(t.Context(), "ann", more...)
		got, listErr := backEnd(n).Follows(t.Context(), "ann")
		if (err == nil) != accepted || listErr != nil || !slices.Equal(got, want) {
			t.Fatalf("after %d more groups, ann follows %d, want %d: %v, %v", len(more), len(got), len(want), err, listErr)
		}
	}
	f(true, groups[:1], groups[0], groups[0])
	f(true, groups[:250], groups[:250]...)
	f(false, groups[:250], groups[250:]...)
	f(false, groups[:250], groups[250], "team:*")
	f(true, groups[:250])

	publishText(t, n, pushdapi.Send{Group: groups[249], Class: "stored"}, "for the last group")
	read(t, n, "resume=1&user=ann", 0).next("for the last group")
}
