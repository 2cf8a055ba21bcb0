//go:build integration

package node_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// In a burst, inbox.messages_max deletes messages before a node or a slow client has read them. A connected client
// must get a gap for them.
func TestBurstThatOutrunsTheNodeIsAGap(t *testing.T) {
	t.Parallel()
	const burst = 3000
	keepers := testkeeper.Start(t, 1, nil)
	few := func(c *testnode.Config) { c.Knobs["inbox.messages_max"] = "2" }
	holder, gateway := fleetMember(t, keepers, "store", 1, few), fleetMember(t, keepers, "gateway", 0, few)
	waitFor(t, "a forwarder", func() bool { s := gateway.Stats().Inbox; return s != nil && s.Forwarder != "" })
	for _, target := range []string{"user", "group"} {
		var clients []*reader
		for _, n := range []*testnode.Node{holder, gateway} {
			clients = append(clients, read(t, n, fmt.Sprintf("user=to-%s&group=g-%[1]s&resume=1", target), 0))
		}
		var lines strings.Builder
		for i := range burst {
			fmt.Fprintf(&lines, `{%q:%q,"class":"stored","data":"m%d."}`+"\n", target, map[string]string{"user": "to-user", "group": "g-group"}[target], i)
		}
		response, err := http.Post("http://"+holder.PrivateAddr()+"/v1/publish", "application/x-ndjson", strings.NewReader(lines.String()))
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if t.Failed() {
				results, _ := io.ReadAll(response.Body)
				t.Logf("the results of the burst to a %s end with %s", target, results[max(0, len(results)-100):])
			}
			response.Body.Close()
		}()
		for _, c := range clients {
			for next, gap := 0, false; next < burst; {
				c.next("{")
				_, data, isMessage := strings.Cut(c.body.Text(), `"data":"m`)
				if !isMessage {
					gap = gap || strings.Contains(c.body.Text(), `"type":"gap"`)
					continue
				}
				var number int
				if _, err := fmt.Sscanf(data, "%d.", &number); err != nil || number > next && !gap {
					t.Fatalf("to a %s: message %d follows %d without a gap (%v)", target, number, next-1, err)
				}
				next, gap = number+1, false
			}
		}
	}
}
