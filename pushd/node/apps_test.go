//go:build integration

package node_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	"github.com/golang-jwt/jwt/v5"
	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// One application runs into all its bounds, with a back end that is dead; the other one,
// whose back end is a subject, notices nothing.
func TestANoisyApplicationHarmsNoOther(t *testing.T) {
	const secret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
	file := filepath.Join(t.TempDir(), "secret")
	for _, end := range []string{"", ".shop", ".chat"} {
		if err := os.WriteFile(file+end, []byte(secret), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	url := testnode.StartNATS(t).URL
	back, err := nats.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(back.Close)
	told := make(chan string, 100)
	back.Subscribe("chat", func(m *nats.Msg) { told <- string(m.Data); m.Respond(nil) })
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Apps, c.Events.SecretFile = []string{"shop=" + url + "/nobody", "chat=" + url + "/chat"}, file
		c.Auth, c.JWT.HS256SecretFile = "jwt", file
		maps.Copy(c.Knobs, map[string]string{"groups.open": "on", "app.shop.conns_max": "2", "app.shop.queue_bytes_max": "64KiB", "app.shop.up_rate_max": "1", "memory.message_bytes_max": "1MiB"})
	})
	as := func(user string) string {
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": user, "exp": time.Now().Add(24 * time.Hour).Unix(), "logins": []string{"chat:ann"}}).SignedString([]byte(secret))
		return "token=" + token
	}
	conn, early, _, err := ws.Dial(t.Context(), "ws://"+n.Client()+"/connect?"+as("shop:ann"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if early == nil {
		wsutil.ReadServerText(conn) // hello
	}
	answers := func(command, want string) bool {
		wsutil.WriteClientText(conn, []byte(command))
		b, _ := wsutil.ReadServerText(conn)
		return strings.Contains(string(b), want)
	}
	until(t, "up is refused", func() bool { return answers(`{"type":"up","data":1}`, "app.shop.up_rate_max") })
	for _, c := range [][2]string{{`"bind","group":"shop:g"`, "ok"}, {`"bind","group":"chat:g"`, "forbidden"}, {`"bind","group":"g"`, "forbidden"},
		{`"up","user":"chat:ann","data":1`, "login"}, {`"login","user":"chat:ann"`, "ok"}, {`"bind","group":"chat:g"`, "ok"}, {`"up","user":"chat:ann","data":"hi"`, "ok"}} {
		if !answers(`{"type":`+c[0]+`}`, `"`+c[1]+`"`) {
			t.Fatalf("%s is not answered %s", c[0], c[1])
		}
	}

	deaf := read(t, n, as("shop:deaf"), 4096)
	if r := read(t, n, as("shop:third"), 0); r.resp.StatusCode != 429 {
		t.Errorf("a third connection: %s", r.resp.Status)
	}
	for range 200 { // three times the node's memory
		send(t, n, "shop:deaf", `"`+strings.Repeat("x", 15_000)+`"`)
	}
	turn(t, n, "app.shop.publish_rate_max", "1")
	until(t, "publishing is refused", func() bool {
		_, err := n.API.Send(t.Context(), pushdapi.Send{Group: "shop:g", Data: []byte("1")})
		return strings.Contains(fmt.Sprint(err), "app.shop.publish_rate_max")
	})

	bob := read(t, n, as("chat:bob"), 0)
	for range 10 {
		send(t, n, "chat:bob", `"`+strings.Repeat("y", 15_000)+`"`)
		bob.next("yyy")
	}
	for text := ""; !strings.Contains(text, `"data":"hi"`); {
		if text = <-told; strings.Contains(text, "shop:") {
			t.Errorf("the back end of chat is told %s", text)
		}
	}
	deaf.conn.Close()
	n.Eventually("each has its figures", func(s *pushdapi.Stats) bool {
		shop, chat := s.Apps[0], s.Apps[1]
		return shop.Connections == 1 && shop.Dropped > 100 && shop.Events.Failing != "" && maps.Equal(shop.RefusedBy, map[string]uint64{"conns_max": 1, "publish_rate_max": 1, "up_rate_max": 1}) &&
			chat.Connections == 1 && chat.Published == 10 && chat.Delivered == 10 && chat.Dropped == 0 && chat.Events.Queued == 0
	})
}
