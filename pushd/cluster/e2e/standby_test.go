//go:build e2e

package e2e

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// resumer is a user with a private group. It keeps the positions as the libraries do, or else as an EventSource does.
type resumer struct {
	t           testing.TB
	user, group string
	pos         string
	gpos        map[string]string // nil for an EventSource

	conn net.Conn
	read func() (frame []byte, err error)
}

// newResumers connects clients of both kinds to a node.
func newResumers(f *fleet, count, node int) (all []*resumer) {
	for i := range count {
		r := &resumer{t: f.t, user: userName(i), group: groupName(i)}
		if i%2 == 0 {
			r.gpos = map[string]string{}
		}
		r.connect(f, node)
		all = append(all, r)
	}
	return all
}

// connect returns once the client has positions for broadcasts and for its group.
func (r *resumer) connect(f *fleet, node int) {
	query := "token=" + f.sign(claims{"sub": r.user, "groups": []string{r.group}})
	if r.gpos == nil {
		r.openEvents(f.nodes[node].addr, query)
	} else {
		query += fmt.Sprintf("&resume=1&last=%s&gpos=@%s&gpos=%s@%s", r.pos, r.gpos[""], r.group, r.gpos[r.group])
		s, err := dialSocket(f.nodes[node].addr, query)
		if err != nil {
			f.t.Fatal(err)
		}
		r.conn, r.read = s, s.read
	}
	conn := r.conn
	f.t.Cleanup(func() { conn.Close() })
	for !r.hasPositions() {
		r.take()
	}
}

func (r *resumer) hasPositions() bool {
	if r.gpos == nil {
		return wire.SumOf(r.pos[:min(len(r.pos), push.EpochLen)]) != 0
	}
	return r.gpos[""] != "" && r.gpos[r.group] != ""
}

func (r *resumer) openEvents(addr, query string) {
	conn, err := net.DialTimeout("tcp", addr, testlan.Patience)
	if err != nil {
		r.t.Fatal(err)
	}
	fmt.Fprintf(conn, "GET /connect?%s HTTP/1.1\r\nHost: push\r\nAccept: text/event-stream\r\nLast-Event-ID: %s\r\n\r\n", query, r.pos)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		r.t.Fatal(err)
	}
	lines := bufio.NewScanner(response.Body)
	r.conn, r.read = conn, func() ([]byte, error) {
		for lines.Scan() {
			if id, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
				r.pos = id
			} else if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				return []byte(data), nil
			}
		}
		return nil, cmp.Or(lines.Err(), io.EOF)
	}
}

// next returns the data of the next frame, or "gap".
func (r *resumer) next() (data string) {
	r.t.Helper()
	_ = r.conn.SetReadDeadline(time.Now().Add(testlan.Patience))
	text, err := r.read()
	var frame struct{ Type, Pos, Gpos, Group, Data string }
	if err != nil || json.Unmarshal(text, &frame) != nil {
		r.t.Fatalf("%s got %s, %v", r.user, text, err)
	}
	if r.gpos != nil {
		r.pos = cmp.Or(frame.Pos, r.pos)
		r.gpos[frame.Group] = cmp.Or(frame.Gpos, r.gpos[frame.Group])
	}
	if frame.Type == "gap" {
		return "gap"
	}
	return frame.Data
}

// take is like next, but fails at a gap.
func (r *resumer) take() (data string) {
	r.t.Helper()
	if data = r.next(); data == "gap" {
		r.t.Fatalf("%s got a gap", r.user)
	}
	return data
}

func (r *resumer) expect(want ...string) {
	r.t.Helper()
	want = slices.Clone(want)
	for len(want) > 0 {
		if data := r.take(); slices.Contains(want, data) {
			want = slices.DeleteFunc(want, func(w string) bool { return w == data })
		} else if data != "" {
			r.t.Fatalf("%s got %q, want %q", r.user, data, want)
		}
	}
}

// publishToResumers sends a message to each user and group, and a broadcast. It returns their data.
func publishToResumers(entry *node, clients []*resumer, text string) (want []string) {
	send := func(kind string, m pushdapi.Send) {
		m.Data = fmt.Appendf(nil, "%q", kind+text)
		call := entry.api.Send
		if m.User+m.Group == "" {
			call = entry.api.Broadcast
		}
		if _, err := call(entry.t.Context(), m); err != nil && !strings.Contains(err.Error(), "unreachable") {
			entry.t.Fatal(err)
		}
	}
	for _, c := range clients {
		send("user ", pushdapi.Send{User: c.user})
		send("group ", pushdapi.Send{Group: c.group})
	}
	send("all ", pushdapi.Send{})
	return []string{"user " + text, "group " + text, "all " + text}
}

// awaitStandbys waits until no node has had a log to copy for a second. Offers take less time than that.
func awaitStandbys(t testing.TB, nodes []*node) {
	t.Helper()
	busyAt := time.Now()
	testlan.Eventually(t, "the standbys hold all logs", func() bool {
		for _, node := range nodes {
			if s := node.stats(); s == nil || s.Partitions == nil || s.Partitions.CopyingLogs || s.Partitions.NoStandby {
				busyAt = time.Now()
			}
		}
		return time.Since(busyAt) > time.Second
	})
}

func TestKilledNodeCostsNoMessageAndNoGap(t *testing.T) {
	f := startFleet(t, 3)
	f.balanced()
	entry := f.nodes[2]
	clients := newResumers(f, 20, 0)
	want := publishToResumers(entry, clients, "before")
	for _, c := range clients {
		c.expect(want...)
	}
	awaitStandbys(t, f.nodes)
	testlan.Eventually(t, "the standbys hold the logs of all users and groups, and of broadcasts", func() bool {
		held := 0
		for _, node := range f.nodes {
			held += node.stats().Partitions.HeldLogs
		}
		return held > 2*len(clients)
	})
	if u, err := entry.api.User(t.Context(), clients[0].user); err != nil || len(u.Elsewhere) != 1 || u.Elsewhere[0].Standby == "" {
		t.Errorf("the user is shown as %+v, %v", u, err)
	}
	f.nodes[0].proc.Kill()
	want = publishToResumers(entry, clients, "after")
	for i, c := range clients {
		c.connect(f, 1+i/2%2)
	}
	for _, c := range clients {
		c.expect(want...)
	}
}
