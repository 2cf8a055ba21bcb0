//go:build integration

package node_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestNodeWithoutAStoreRefusesStoredMessages(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, nil)
	expectResponse(t, n, "POST", "/v1/send", `{"user":"ann","data":1}`, `"absent":1`)
	expectResponse(t, n, "POST", "/v1/broadcast", `{"class":"stored","data":1}`, `"code":"bad_target"`)
	expectResponse(t, n, "POST", "/v1/broadcast", `{"group":"news","class":"stored","data":1}`, `"code":"no_inbox"`)
	expectResponse(t, n, "POST", "/v1/send", `{"users":["ann","bob"],"class":"stored","data":1}`, `"dropped":{"store":2},"code":"no_inbox"`)
	n.Eventually("the node reports three messages", func(s *pushdapi.Stats) bool { return s.Totals.Unstored == 3 && health.Has(s, "not_stored") })
}
