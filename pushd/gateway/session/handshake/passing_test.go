package handshake_test

import (
	"encoding/binary"
	"encoding/json"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

func TestRefusalDuringAKeyChangeAsksForANewToken(t *testing.T) {
	f := func(refusal string, wantClose uint16, wantOfLibrary string) {
		t.Helper()
		r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} })
		query := "token=refused-" + refusal
		cause, _, _ := strings.Cut(refusal, "-")

		page := r.Raw()
		page.Send(sessiontest.Request(push.ProtoWS, query, "Sec-WebSocket-Protocol: push.v1"))
		page.Response(101)
		if got := string(page.Frame().Payload); !strings.Contains(got, `"code":"`+cause+`"`) {
			t.Errorf("%s: the error frame is %s", refusal, got)
		}
		if got := binary.BigEndian.Uint16(page.Frame().Payload); got != wantClose {
			t.Errorf("%s: close code %d, want %d", refusal, got, wantClose)
		}
		page.Reset()

		stream := sessiontest.Request(push.ProtoStream, query)
		for request, want := range map[string]string{
			stream: cause,
			sessiontest.Request(push.ProtoWS, query+"&reports=1"):  wantOfLibrary,
			strings.Replace(stream, "/connect", "/v1/dispatch", 1): wantOfLibrary,
		} {
			c := r.Raw()
			c.Send(request)
			var body struct{ Code string }
			if err := json.NewDecoder(c.Response(401).Body).Decode(&body); err != nil || body.Code != want {
				t.Errorf("%.50s: code %q, want %q; %v", request, body.Code, want, err)
			}
			c.Reset()
		}
		r.Eventually("all four count as auth", func() bool { return r.Node.Meters.Closed.Totals()[push.CloseAuth] == 4 })
	}
	f("signature", 4201, "expired")
	f("algorithm", 4201, "expired")
	f("claims-aud", 4201, "expired")
	f("claims-nbf", 4000, "claims")
	f("malformed", 4000, "malformed")
}
