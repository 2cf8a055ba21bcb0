//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// resumer is a user with a private group, who keeps the positions as the libraries do.
type resumer struct {
	*socket
	user, group string
	pos         string
	gpos        map[string]string
}

// connect returns once the client has positions for broadcasts and for its group.
func (r *resumer) connect(f *fleet, node int) {
	query := fmt.Sprintf("&resume=1&last=%s&gpos=@%s&gpos=%s@%s", r.pos, r.gpos[""], r.group, r.gpos[r.group])
	s, err := dialSocket(f.nodes[node].addr, "token="+f.sign(claims{"sub": r.user, "groups": []string{r.group}})+query)
	if err != nil {
		f.t.Fatal(err)
	}
	s.t, r.socket = f.t, s
	f.t.Cleanup(func() { s.Close() })
	for r.gpos[""] == "" || r.gpos[r.group] == "" {
		r.take()
	}
}

// take returns the data of the next frame, and fails at a gap.
func (r *resumer) take() (data string) {
	r.t.Helper()
	_ = r.SetReadDeadline(time.Now().Add(testlan.Patience))
	text, err := r.read()
	var frame struct{ Type, Pos, Gpos, Group, Data string }
	if err != nil || json.Unmarshal(text, &frame) != nil || frame.Type == "gap" {
		r.t.Fatalf("%s got %s, %v", r.user, text, err)
	}
	r.pos = cmp.Or(frame.Pos, r.pos)
	if frame.Gpos != "" {
		r.gpos[frame.Group] = frame.Gpos
	}
	return frame.Data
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

func TestKilledNodeCostsNoMessageAndNoGap(t *testing.T) {
	f := startFleet(t, 3)
	f.balanced()
	entry := f.nodes[2]
	var clients []*resumer
	for i := range 20 {
		clients = append(clients, &resumer{user: userName(i), group: groupName(i), gpos: map[string]string{}})
		clients[i].connect(f, 0)
	}
	publish := func(text string) (want []string) {
		for _, c := range clients {
			for kind, m := range map[string]pushdapi.Send{"user ": {User: c.user}, "group ": {Group: c.group}} {
				m.Data = fmt.Appendf(nil, "%q", kind+text)
				if _, err := entry.api.Send(t.Context(), m); err != nil && !strings.Contains(err.Error(), "unreachable") {
					t.Fatal(err)
				}
			}
		}
		return []string{"user " + text, "group " + text}
	}
	want := publish("before")
	for _, c := range clients {
		c.expect(want...)
	}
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
	want = publish("after")
	for i, c := range clients {
		c.connect(f, 1+i%2)
	}
	for _, c := range clients {
		c.expect(want...)
	}
}
