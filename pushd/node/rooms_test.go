//go:build integration

package node_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

const roomSecret = "a secret of the tests of rooms, long enough"

type claims = jwt.MapClaims

func signed(c claims) string {
	if c["exp"] == nil {
		c["exp"] = time.Now().Add(10 * time.Minute).Unix()
	}
	token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, c).SignedString([]byte(roomSecret))
	return token
}

func roomNode(t *testing.T, knobs ...string) *testnode.Node {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(roomSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	return testnode.Start(t, func(c *testnode.Config) {
		c.Auth, c.JWT.HS256SecretFile, c.Presence = "jwt", file, []string{"room:*"}
		for ; len(knobs) > 0; knobs = knobs[2:] {
			c.Knobs[knobs[0]] = knobs[1]
		}
	})
}

// visitor is a WebSocket client with a token.
type visitor struct {
	net.Conn
	t  *testing.T
	in io.Reader
}

func visit(t *testing.T, n *testnode.Node, c claims) *visitor {
	t.Helper()
	conn, early, _, err := ws.Dial(context.Background(), "ws://"+n.Client()+"/connect?token="+signed(c))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return newVisitor(t, conn, early)
}

func newVisitor(t *testing.T, conn net.Conn, early *bufio.Reader) *visitor {
	if early == nil {
		early = bufio.NewReader(conn)
	}
	return &visitor{conn, t, early}
}

func (v *visitor) Read(b []byte) (int, error) { return v.in.Read(b) }

// await returns the next frame that has a part.
func (v *visitor) await(part string) string {
	v.t.Helper()
	for _ = v.SetDeadline(time.Now().Add(time.Minute)); ; {
		frame, err := wsutil.ReadServerText(v)
		if err != nil {
			v.t.Fatalf("waiting for %s: %v", part, err)
		}
		if strings.Contains(string(frame), part) {
			return string(frame)
		}
	}
}

// ask sends the fields of a command, and returns the answer, which must have a part.
func (v *visitor) ask(want, format string, args ...any) string {
	v.t.Helper()
	if err := wsutil.WriteClientText(v, fmt.Appendf(nil, `{"ref":1,`+format+"}", args...)); err != nil {
		v.t.Fatal(err)
	}
	answer := v.await(`"ref":1`)
	if !strings.Contains(answer, want) {
		v.t.Errorf("%s: got %s, want %s", format, answer, want)
	}
	return answer
}

func TestSubscriptionTokens(t *testing.T) {
	n := roomNode(t)
	own := claims{"sub": "ann", "binds": []string{}, "logins": []string{"bob"}}
	ann := visit(t, n, own)
	f := func(c claims, want string) {
		t.Helper()
		ann.ask(want, `"type":"bind","group":"room:1","token":%q`, signed(c))
	}
	f(claims{"join": "room:2", "for": "ann"}, "another group")
	f(claims{"join": "room:1", "for": "bob"}, "does not name a user of this connection")
	f(claims{"join": "room:1"}, "for must be a string")
	f(claims{"join": "room:1", "for": "ann", "sub": "ann"}, "not allowed in a subscription token")
	f(claims{"join": "room:1", "for": "ann", "conn": "abc/0.1.1"}, "another connection")
	f(claims{"join": "room:1", "for": "ann", "exp": time.Now().Add(-time.Minute).Unix()}, "expired")
	f(claims{"join": "room:1", "for": "ann", "exp": time.Now().Add(time.Hour).Unix()}, "short-lived")
	f(claims{"join": "room:1", "for": "ann", "member_info": strings.Repeat("x", 1023)}, "at most 1024")
	ann.ask("forbidden", `"type":"bind","group":"room:1","token":%q`, signed(claims{"join": "room:1", "for": "ann"})+"A")
	ann.ask("sub must name the user", `"type":"login","token":%q`, signed(claims{"join": "room:1", "for": "ann"}))
	expectSend(t, n, pushdapi.Send{Group: "room:1"}, pushdapi.Result{})

	f(claims{"join": "room:1", "for": "ann", "member_info": int64(1<<62 + 1)}, `"ok"`)
	ann.await(`"user":"ann","info":4611686018427387905}`)
	ann.ask(`"ok"`, `"type":"login","token":%q`, signed(own))
	ann.ask(`"ok"`, `"type":"login","user":"bob"`)
	expectSend(t, n, pushdapi.Send{Group: "room:1"}, pushdapi.Result{Delivered: 1})
	ann.ask(`"left":["room:1"]`, `"type":"logout","user":"ann"`)
	expectSend(t, n, pushdapi.Send{Group: "room:1"}, pushdapi.Result{})

	if _, err := n.API.RemoveMember(t.Context(), "room:1", "bob"); err != nil {
		t.Fatal(err)
	}
	f(claims{"join": "room:1", "for": "bob"}, "has removed")
}

func TestClientsPublishWithinLimits(t *testing.T) {
	t.Parallel()
	n := roomNode(t, "client_publish.rate_max", "2", "message.bytes_max", "1KiB", "read.rate_max", "0")
	ann := visit(t, n, claims{"sub": "ann", "groups": []string{"a1", "b"}, "publishes": []string{"a*"}})
	ann.ask("join it before", `"type":"publish","group":"a2","data":1`)
	ann.ask("publishes claim", `"type":"publish","group":"b","data":1`)
	ann.ask("missing_field", `"type":"publish","group":"a1"`)
	ann.ask("the limit is 1024", `"type":"publish","group":"a1","data":%q`, strings.Repeat("x", 1024))
	ann.ask(`"ok"`, `"type":"publish","group":"a1","from":"bob","echo":true,"data":1`)
	ann.await(`"group":"a1","from":"ann","data":1}`)
	for _, want := range []string{`"code":"rate"`, `"ok"`} {
		waitFor(t, want, func() bool { return strings.Contains(ann.ask("", `"type":"publish","group":"a1","data":2`), want) })
	}
}

// A client gets its list again when the join and leave frames do not add up to it.
func TestMemberListsRecover(t *testing.T) {
	t.Parallel()
	n := roomNode(t, "presence.users_max", "2", "groups.open", "on")
	ann := visit(t, n, claims{"sub": "ann"})
	ann.ask("no_presence", `"type":"bind","group":"hall","members":true`)
	ann.ask(`"ok"`, `"type":"bind","group":"room:1","members":true`)
	ann.await(`"members":[{"user":"ann"}]`)
	enter := func(user string) { visit(t, n, claims{"sub": user, "groups": []string{"room:1"}}).await("hello") }
	enter("bob")
	ann.await(`"type":"join","group":"room:1","user":"bob"`)
	const crowded = `"again":true,"crowded":true,"members":[]`
	brief := visit(t, n, claims{"sub": "brief", "groups": []string{"room:1"}})
	ann.await(crowded)
	brief.Close()
	ann.await(`"again":true,"members":[{"user":"ann"},{"user":"bob"}]`)
	enter("cy")
	ann.await(crowded)
	set := func(knob, value string) {
		if _, err := n.API.SetKnob(t.Context(), knob, pushdapi.KnobSet{Value: value}); err != nil {
			t.Fatal(err)
		}
	}
	set("presence.users_max", "100")
	enter("di")
	ann.await(`"again":true,"members":[{"user":"ann"},{"user":"bob"},{"user":"cy"},{"user":"di"}]`)

	// The queue is short, and the client does not read, so further messages push the join out.
	set("queue.messages_max", "2")
	filler := pushdapi.Send{User: "ann", Data: fmt.Appendf(nil, "%q", strings.Repeat("x", 60_000))}
	flood := func() {
		before := n.Stats().DroppedBy["overflow"]
		waitFor(t, "the queue overflows", func() bool {
			if _, err := n.API.Send(t.Context(), filler); err != nil {
				t.Fatal(err)
			}
			return n.Stats().DroppedBy["overflow"] > before+3
		})
	}
	flood()
	ed := visit(t, n, claims{"sub": "ed"})
	ed.ask(`"ok"`, `"type":"bind","group":"room:1"`)
	ed.await(`"join"`)
	flood()
	ann.await(`{"user":"di"},{"user":"ed"}]`)
}
