package handshake_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

func TestLoginWithoutKeysFailsWhetherTheClientWaitsOrGivesUp(t *testing.T) {
	t.Parallel()
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} }, "handshake.timeout", "5m")
	refused := func(total uint64) func() bool {
		return func() bool {
			return slices.ContainsFunc(r.Node.Meters.Outcomes.Failures(), func(s pushdapi.Series) bool {
				return s.Kind == pushdapi.RequestConnect && s.Reason == "keys" && s.Total == total
			})
		}
	}
	hasty := r.Raw()
	hasty.Send(sessiontest.Request(push.ProtoStream, "token=lost"))
	testwait.For(time.Minute).Until(t, "the login waits", func() bool { return r.State(1).Asked != 0 })
	hasty.Close()
	r.Eventually("the abandoned login counted", refused(1))

	patient := r.Raw()
	patient.Send(sessiontest.Request(push.ProtoStream, "token=lost"))
	r.Eventually("the refusal counted", refused(2))
	patient.Response(503)
}
