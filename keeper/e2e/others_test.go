//go:build e2e

package e2e

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// reach waits until each node hears all others.
func reach(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		testlan.Eventually(t, n.id+" hears all others", func() bool {
			s, err := n.api.Stats(t.Context())
			if err != nil || s.Engine == nil || s.Engine.Peers != len(nodes)-1 {
				return false
			}
			u, err := n.api.User(t.Context(), "nobody") // which it asks each of them
			return err == nil && len(u.UnansweredNodes) == 0
		})
	}
}

// TestNodesFindEachOther on machines of their own, with nothing but their keepers:
// also the node that comes while another keeper begins to lead, and one that starts
// again with all keepers dead. Who does not know the secret is not heard.
func TestNodesFindEachOther(t *testing.T) {
	l := testlan.New(t)
	k := startKeepers(t, l, 3)
	nodes := startNodes(t, k, 3)
	reach(t, nodes...)

	k.all[k.leader()].proc.Kill()
	n := newNode(t, k, "n4")
	n.run()
	nodes = append(nodes, n)
	reach(t, nodes...)

	f := k.sign.Issue(t.TempDir(), "stranger")
	cert, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		t.Fatal(err)
	}
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: testlan.Patience}, Config: &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{cert}}}
	c, err := d.DialContext(t.Context(), "tcp", l.Addr("n1")+":7405")
	if err == nil { // the server looks at the client's certificate last
		_ = c.SetDeadline(time.Now().Add(testlan.Patience))
		_, err = c.Read(make([]byte, 1))
		c.Close()
	}
	if err == nil {
		t.Error("a stranger is told something")
	} else {
		t.Log("a stranger is told", err)
	}

	for _, m := range k.all {
		if m.proc.Running() {
			m.proc.Kill()
		}
	}
	nodes[1].proc.Kill()
	nodes[1].run()
	reach(t, nodes...)
}
