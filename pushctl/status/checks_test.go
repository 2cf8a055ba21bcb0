//go:build integration

package status

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// checkedBy waits until a node has verified all listeners of n, and expects no trace of that in the counts of n.
func (d *drill) checkedBy(n *testnode.Node, by string) {
	n.Eventually("all listeners are verified by "+by, func(s *pushdapi.Stats) bool {
		if s.Totals != (pushdapi.Totals{}) || s.Connections.Total+s.Users != 0 || len(s.ClosedBy)+len(s.Outcomes) != 0 || s.Auth.ProxiedSeconds != 0 || s.TLS != nil && s.TLS.Handshakes.S100 != 0 {
			d.Fatalf("the checks are counted: %+v", s)
		}
		verified := 0
		for _, c := range s.Checks {
			if c.By == by && !c.Verified.IsZero() {
				verified++
			}
		}
		return verified == len(s.Clients)
	})
}

func checksOften(c *testnode.Config) { c.Knobs["check.interval"] = "50ms" }

func TestLoneNodeChecksEveryKindOfListener(t *testing.T) {
	files := tlstest.New(t).Issue(t.TempDir(), "a")
	for _, auth := range []string{"none", "cert"} {
		d := &drill{T: t}
		n := d.node("a", nil, func(c *testnode.Config) {
			checksOften(c)
			c.ListenTLS, c.ListenProxy, c.ListenBoth = c.Listen, c.Listen, c.Listen
			c.Auth, c.TLS.Certs, c.TLS.Keys, c.TLS.ClientCA = auth, []string{files.Cert}, []string{files.Key}, files.CA
			c.ProxyTrusted = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
			c.Knobs["conns.allow"] = "192.0.2.0/24"
		})
		d.checkedBy(n, "a")
		d.shows(append(d.flags, "status"), "ok check 1 of 1 node delivered a test message")
		d.checkedBy(n, "a")
	}
}

func TestNodesCheckEachOtherInARing(t *testing.T) {
	t.Parallel()
	d := &drill{T: t}
	k := d.keepers(1, nil)
	a, b, c := d.node("a", k, checksOften), d.node("b", k, checksOften), d.node("c", k, checksOften)
	d.checkedBy(a, "c")
	d.checkedBy(b, "a")
	d.checkedBy(c, "b")
}

func TestStatusSaysThatDeliveryIsUnverified(t *testing.T) {
	d := &drill{T: t}
	d.node("a", nil, func(c *testnode.Config) { c.Knobs["check.interval"] = "0s" })
	d.shows(append(d.flags, "status"), "?? check 0 of 1", "delivery is unverified on a")
}

func TestTestMessagesPassOwnersAndTheStore(t *testing.T) {
	t.Parallel()
	d := &drill{T: t}
	k := d.keepers(1, nil)
	a := d.node("a", k, func(c *testnode.Config) { checksOften(c); withStore(c) })
	b := d.node("b", k, checksOften)
	passed := func(n *testnode.Node, path string) {
		n.Eventually("a test passes on the path "+path, func(s *pushdapi.Stats) bool {
			return slices.ContainsFunc(s.Series, func(one pushdapi.Series) bool {
				return one.SeriesKey == pushdapi.SeriesKey{Kind: pushdapi.RequestTest, Part: path}
			})
		})
	}
	a.Eventually("the store is ready", storeIsReady)
	b.Eventually("the store is ready", storeIsReady)
	passed(a, pushdapi.TestRoute)
	d.checkedBy(b, "a") // which also finds no trace of the test messages
	_, err := a.API.Send(t.Context(), pushdapi.Send{User: "u", Class: "stored", Data: []byte("1")})
	d.must(err)
	passed(a, pushdapi.TestStore)
	eventually(t, func() string {
		if inboxes, err := a.API.Inbox(t.Context(), 10); err != nil || inboxes.Users != 1 || inboxes.Top[0].User != "u" {
			return fmt.Sprintf("the test messages are a backlog: %+v, %v", inboxes, err)
		}
		return ""
	})
}
