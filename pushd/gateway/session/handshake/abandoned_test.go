package handshake_test

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

func TestLoginWithoutKeysFailsWhetherTheClientWaitsOrGivesUp(t *testing.T) {
	t.Parallel()
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} }, "handshake.timeout", "2m")
	refused := func(total uint64) func() bool {
		return func() bool {
			return slices.ContainsFunc(r.Node.Meters.Outcomes.Failures(), func(s pushdapi.Series) bool {
				return s.Kind == pushdapi.RequestConnect && s.Reason == "keys" && s.Total == total
			})
		}
	}
	hasty := r.Raw()
	hasty.Send(sessiontest.Request(push.ProtoStream, "token=lost"))
	r.Eventually("the login waits", func() bool {
		var state handover.Conn
		r.Handshakes.HandOver(1, r.Conns.Conn(1), &state)
		return state.Asked != 0
	})
	hasty.Close()
	r.Eventually("the abandoned login counted", refused(1))

	patient := r.Raw()
	patient.Send(sessiontest.Request(push.ProtoStream, "token=lost"))
	r.Eventually("the refusal counted", refused(2))
	patient.Response(503)
}
