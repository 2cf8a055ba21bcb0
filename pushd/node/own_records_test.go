//go:build integration

package node_test

import (
	"crypto/fips140"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// TestOwnRecords gives each user two connections, one with Go's TLS library and
// one with tls.own_records, and both the same random traffic, both ways: what
// they read must be the same, whole and in order.
func TestOwnRecords(t *testing.T) {
	t.Parallel()
	const users, messages = 10, 200
	n, trust := startTLS(t, func(c *testnode.Config) {
		c.Knobs["queue.messages_max"], c.Knobs["queue.bytes_max"] = "65536", "1GiB"
	})
	pairs := map[string]*[2]*secured{}
	for i, on := range []string{"off", "on"} {
		if _, err := n.API.SetKnob(t.Context(), "tls.own_records", pushdapi.KnobSet{Value: on, Why: "test"}); err != nil {
			t.Fatal(err)
		}
		for u := range users {
			user := fmt.Sprint("u", u)
			if pairs[user] == nil {
				pairs[user] = new([2]*secured)
			}
			pairs[user][i] = connect(t, n.Client(), trust, []string{"ws", "stream"}[u%2], "user="+user)
		}
	}
	if now := n.Stats().Figures["tls.own_records"]; now != users {
		t.Fatalf("%v connections have records of their own, want %d", now, users)
	}
	var all sync.WaitGroup
	for user, pair := range pairs {
		all.Go(func() { // a client that reads
			for i := range messages {
				a, errA := pair[0].next()
				b, errB := pair[1].next()
				if errA != nil || errB != nil || a != b || !strings.Contains(a, fmt.Sprintf(`"data":"%d `, i)) {
					t.Errorf("%s, message %d: %.60q, %v and %.60q, %v", user, i, a, errA, b, errB)
					return
				}
			}
		})
		all.Go(func() { // and writes
			for range messages {
				if user[1]%2 != 0 {
					break // not ws
				}
				ping := []byte(strings.Repeat("p", rand.IntN(ws.MaxControlFramePayloadSize)))
				for _, c := range pair {
					if err := wsutil.WriteClientMessage(c.conn, ws.OpPong, ping); err != nil {
						t.Error(user, err)
						return
					}
				}
			}
		})
		all.Go(func() {
			for i := range messages {
				size := rand.IntN(1 << rand.IntN(17))
				data := fmt.Sprintf(`"%d %s"`, i, strings.Repeat("x", size))
				if r, err := n.API.Send(t.Context(), pushdapi.Send{User: user, Data: []byte(data)}); err != nil || r.Delivered != 2 {
					t.Errorf("%+v, %v", r, err)
					return
				}
			}
		})
	}
	all.Wait()
	for _, pair := range pairs {
		for _, c := range pair {
			c.conn.Close()
		}
	}
	n.Eventually("all have gone", func(s *pushdapi.Stats) bool {
		return s.Connections.Total == 0 && s.Figures["tls.own_records"] == 0
	})
	rows, err := n.API.Closed(t.Context(), "", 100)
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		if row.Reason != "gone" {
			t.Errorf("%s ended with %s: %s", row.User, row.Reason, row.Detail)
		}
	}
}

// TestOwnRecordsFallBack has a node whose self-test fails, because FIPS mode wants
// Go's library to do all of TLS: clients are served as ever, and it is counted.
func TestOwnRecordsFallBack(t *testing.T) {
	if !fips140.Enabled() {
		cmd := exec.Command(os.Args[0], "-test.run=^TestOwnRecordsFallBack$")
		cmd.Env = append(os.Environ(), "GODEBUG=fips140=on")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return
	}
	n, trust := startTLS(t, func(c *testnode.Config) { c.Knobs["tls.own_records"] = "on" })
	connect(t, n.Client(), trust, "ws", "user=a")
	s, err := n.Sample(t.Context())
	if err != nil || s.TLSOwn != 0 || s.TLSOwnFailed != 1 {
		t.Errorf("%d connections with records of their own, %d without, %v; want 0 and 1", s.TLSOwn, s.TLSOwnFailed, err)
	}
}
