//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

func TestInvitedShadow(t *testing.T) {
	flags := []string{"--knob", "drain.window=0s"}
	j := newJoined(t, flags)
	j.nodes = []*node{j.setUp("n1", "init")}
	j.invite()
	j.flags = flags // without the key of real clients
	shadow := j.setUp("n2", "join", j.do("", "invite", "--shadow"))
	for _, name := range []string{"n1", "n2"} {
		testlan.Eventually(t, name+" accepts the operator's token", func() bool {
			_, err := j.try("", "stats", "--node", name)
			return err == nil
		})
	}
	testlan.Eventually(t, "n1 accepts clients", func() bool { s := j.nodes[0].stats(); return s != nil && s.Ready() })
	j.open(0, claims{"sub": "ann"}, "")
	j.do("", "tee", "start", "--from", "n1", "--to", "n2", "--sample", "100%", "--for", "1s")
	if nodes := j.do("", "nodes"); strings.Contains(nodes, "n2") {
		t.Errorf("the shadow counts as a node:\n%s", nodes)
	}
	sent, err := shadow.api.Send(t.Context(), pushdapi.Send{User: "erin", Data: []byte("0")})
	if err != nil || sent.Absent != 1 {
		t.Errorf("a message to a user who is not on the shadow: %+v, %v", sent, err)
	}
	testlan.Eventually(t, "the shadow is ready with its own store and no links", func() bool {
		s := shadow.stats()
		return s != nil && s.Ready() && len(s.Links) == 0 && s.Inbox != nil && s.Inbox.Ready
	})
	if s := shadow.stats(); s == nil || len(s.ClientsTLS) != 1 || s.Work.CertificateKey == "" || len(s.Problems) > 0 {
		t.Errorf("the shadow is not ready for TLS clients: %+v", s)
	}
	_, err = j.nodes[0].api.TeeSecret(t.Context())
	if err == nil {
		t.Error("a production node serves a secret")
	}
	j.do("", "nodes", "remove", "n2")
	testlan.Eventually(t, "a removed shadow forgets the operators' tokens", func() bool {
		return !slices.Contains(shadow.filesWith("init@n1"), shadow.state+"/var/lib/pushd/tokens.json")
	})
}
