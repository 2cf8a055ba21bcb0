//go:build integration

package node_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// startNarrow starts a node on which all publishers share one loop and one slot of publish.concurrency.
func startNarrow(t *testing.T) *testnode.Node {
	return testnode.Start(t, func(c *testnode.Config) { c.Loops, c.Knobs["publish.concurrency"] = 1, "1" })
}

func dialPrivate(t *testing.T, n *testnode.Node) net.Conn {
	c, err := net.Dial("tcp", n.PrivateAddr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
	return c
}

func postRequest(path, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
}

const endlessStream = "POST /v1/publish HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000000000\r\n\r\n"

// expectService checks that a new client can connect and gets the messages of another publisher.
func expectService(t *testing.T, n *testnode.Node) {
	t.Helper()
	r := read(t, n, "user=bystander", 0)
	for i := range 20 {
		send(t, n, "bystander", fmt.Sprint(i))
		r.next(fmt.Sprintf(`"data":%d}`, i))
	}
}

func TestPipelinedRequestsShareWrites(t *testing.T) {
	const members, burst = 20, 20
	for _, path := range []string{"/v1/send", "/v1/broadcast"} {
		n := startNarrow(t)
		turn(t, n, "publish.wait", "30s")
		var readers []*reader
		for i := range members {
			readers = append(readers, read(t, n, fmt.Sprintf("user=u%d&group=g", i), 0))
		}
		c := dialPrivate(t, n)
		in := bufio.NewReader(c)
		writes := func() uint64 {
			before := n.Stats().Totals.Writes
			var requests string
			for i := range burst {
				requests += postRequest(path, fmt.Sprintf(`{"group":"g","data":%d}`, i))
				if i == burst/2 {
					requests += postRequest(path, "invalid")
				}
			}
			io.WriteString(c, requests)
			for i := range burst + 1 {
				want := fmt.Sprintf(`{"delivered":%d}`, members)
				if i == burst/2+1 {
					want = `"code":`
				}
				resp, err := http.ReadResponse(in, nil)
				if err != nil {
					t.Fatal(err)
				}
				if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), want) {
					t.Fatalf("response %d is %s, want %s", i, body, want)
				}
			}
			for _, r := range readers {
				for i := range burst {
					r.next(fmt.Sprintf(`"data":%d}`, i))
				}
			}
			return n.Stats().Totals.Writes - before
		}
		// A loop that happens to be awake takes the messages one by one, so the best attempt counts.
		until(t, "a burst takes at most three writes per member", func() bool { return writes() <= 3*members })
	}
}

func TestFloodingPublishersStarveNoClient(t *testing.T) {
	n := startNarrow(t)
	target := read(t, n, "user=target&group=g", 0)
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { io.Copy(io.Discard, target.conn) })
	defer target.conn.Close()
	const toUser, toGroup = `{"user":"target","data":1}`, `{"group":"g","data":1}`
	for _, flood := range [][2]string{
		{"", postRequest("/v1/send", toUser)}, {"", postRequest("/v1/send", toGroup)}, {endlessStream, toUser + "\n"},
	} {
		c := dialPrivate(t, n)
		defer c.Close()
		running.Go(func() { io.Copy(io.Discard, c) })
		running.Go(func() {
			_, err := io.WriteString(c, flood[0])
			for many := strings.Repeat(flood[1], 200); err == nil; {
				_, err = io.WriteString(c, many)
			}
		})
	}
	n.Eventually("the flood has begun", func(s *pushdapi.Stats) bool { return s.Totals.Offered > 2000 })
	expectService(t, n)
	before := n.Stats().Totals.Offered
	n.Eventually("the flood continues", func(s *pushdapi.Stats) bool { return s.Totals.Offered > before+1000 })
}

func TestSlowPublishersHoldNoLoop(t *testing.T) {
	n := startNarrow(t)
	request := postRequest("/v1/send", `{"user":"nobody","data":1}`)
	for _, unfinished := range []string{request[:20], request[:len(request)-3], request + request + request[:30], endlessStream + `{"user":`} {
		io.WriteString(dialPrivate(t, n), unfinished)
	}
	unread := dialPrivate(t, n) // reads no responses, and writes until the node stops reading
	_ = unread.(*net.TCPConn).SetReadBuffer(1)
	many := strings.Repeat(request+postRequest("/v1/send", "invalid"), 100)
	until(t, "the node stops reading", func() bool {
		_ = unread.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
		_, err := io.WriteString(unread, many)
		return err != nil
	})
	expectService(t, n)
}

// The second write reaches the store before its replicas have committed the first.
func TestPipelinedDuplicateOfAStoredMessage(t *testing.T) {
	t.Parallel()
	f := &sharded{t: t, keepers: testkeeper.Start(t, 1, nil)}
	n := f.start("a", 3, "", "")
	f.start("b", 3, "", "")
	f.start("c", 3, "", "")
	storeSoon(t, n, pushdapi.Send{User: "ann"}, "first")
	c, round := dialPrivate(t, n), 0
	in := bufio.NewReader(c)
	until(t, "every duplicate of a burst is reported as such", func() bool { // an election can fail a round
		const pairs = 10
		var requests, responses string
		for i := range 2 * pairs {
			requests += postRequest("/v1/send", fmt.Sprintf(`{"user":"ann","class":"stored","id":"%d-%d","data":1}`, round, i/2))
		}
		round++
		io.WriteString(c, requests)
		for range 2 * pairs {
			resp, err := http.ReadResponse(in, nil)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(resp.Body)
			responses += string(body)
		}
		return strings.Count(responses, `"stored":1`) == pairs && strings.Count(responses, `"duplicate":1`) == pairs
	})
}
