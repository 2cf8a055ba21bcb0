//go:build e2e

package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

type claims = jwt.MapClaims

// sign returns a token that lasts ten minutes.
func (f *fleet) sign(c claims) string {
	c["exp"] = time.Now().Add(10 * time.Minute).Unix()
	token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, c).SignedString(f.key)
	return token
}

// socket is a WebSocket client that is read frame by frame.
type socket struct {
	net.Conn
	t  testing.TB
	in io.Reader
	id string // for except
}

func dialSocket(addr, query string) (*socket, error) {
	return dialSocketWithin(addr, query, testlan.Patience)
}

func dialSocketWithin(addr, query string, timeout time.Duration) (*socket, error) {
	conn, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(timeout))
	early, _, err := ws.Dialer{}.Upgrade(conn, &url.URL{Scheme: "ws", Host: "push", Path: "/connect", RawQuery: query})
	if err != nil {
		conn.Close()
		return nil, err
	}
	if early == nil {
		early = bufio.NewReader(conn)
	}
	return &socket{Conn: conn, in: early}, conn.SetDeadline(time.Time{})
}

func (f *fleet) open(node int, c claims, query string) *socket {
	f.t.Helper()
	s, err := dialSocket(f.nodes[node].addr, "token="+f.sign(c)+query)
	if err != nil {
		f.t.Fatal(err)
	}
	s.t = f.t
	f.t.Cleanup(func() { s.Close() })
	var hello struct{ Epoch, Conn string }
	_ = json.Unmarshal([]byte(s.next(`"hello"`)), &hello) // an empty ID fails the test later
	s.id = hello.Epoch + "/" + hello.Conn
	return s
}

func (s *socket) read() ([]byte, error) {
	return wsutil.ReadServerText(struct {
		io.Reader
		io.Writer
	}{s.in, s.Conn})
}

// next fails unless the next frame, apart from group positions, has that part.
func (s *socket) next(part string) string {
	s.t.Helper()
	_ = s.SetReadDeadline(time.Now().Add(testlan.Patience))
	frame, err := s.read()
	if strings.Contains(string(frame), `"type":"position"`) {
		return s.next(part)
	}
	if err != nil || !strings.Contains(string(frame), part) {
		s.t.Fatalf("got %s, %v; want %s", frame, err, part)
	}
	return string(frame)
}

// nextAfterGaps is like next, but also skips gaps.
func (s *socket) nextAfterGaps(part string) {
	s.t.Helper()
	frame := s.next("")
	for strings.Contains(frame, `"type":"gap"`) {
		frame = s.next("")
	}
	if !strings.Contains(frame, part) {
		s.t.Fatalf("got %s, want %s", frame, part)
	}
}

func (s *socket) say(format string, args ...any) *socket {
	s.t.Helper()
	if err := wsutil.WriteClientText(s.Conn, fmt.Appendf(nil, format, args...)); err != nil {
		s.t.Fatal(err)
	}
	return s
}

func (f *fleet) deliver(node int, m pushdapi.Send, want uint64) {
	f.t.Helper()
	if r, err := f.nodes[node].api.Send(f.t.Context(), m); err != nil || r.Delivered != want || len(r.Dropped) > 0 {
		f.t.Fatalf("%s: %+v, %v; want %d deliveries", m.Data, r, err, want)
	}
}

// balanced waits until every node has linked the others, and has its share of the partitions.
func (f *fleet) balanced() {
	f.t.Helper()
	for _, n := range f.nodes {
		testlan.Eventually(f.t, n.id+" has its share of the partitions", func() bool {
			s := n.stats()
			return s != nil && s.Partitions != nil && s.Partitions.Flooded == 0 && s.Partitions.Moving == 0 && s.Partitions.Standby == 0 &&
				s.Partitions.Owned <= s.Partitions.Total/len(f.nodes)+1
		})
	}
}

// patient makes a publisher wait for the final counts, also on a busy machine.
var patient = []string{"--knob", "publish.wait=30s"}

// TestRoomsAcrossUpgrades uses each feature of rooms on three nodes, before and after all of them are upgraded.
func TestRoomsAcrossUpgrades(t *testing.T) {
	f := startFleetOn(t, 3, func(*node) {}, append(patient, "--presence-groups", "room:*", "--knob", "groups.open=off",
		"--knob", "client_publish.rate_max=10000", "--knob", "read.rate_max=0")...)
	f.balanced()
	f.deliver(2, pushdapi.Send{Group: "room:1", Event: "topic", Retain: true, Data: []byte(`"old"`)}, 0)
	f.deliver(1, pushdapi.Send{Group: "room:1", Event: "topic", Retain: true, Data: []byte(`"new"`)}, 0)
	const topic = `"group":"room:1","event":"topic","retained":true,"data":"new"}`

	ann := f.open(0, claims{"sub": "ann", "groups": []string{"news"}, "binds": []string{"room:*"}, "publishes": []string{"room:*"}, "member_info": claims{"name": "Ann"}}, "")
	ann.say(`{"type":"bind","group":"room:1","members":true}`).next(`"ok"`)
	ann.next(`"type":"members","group":"room:1","members":[{"user":"ann","info":{"name":"Ann"}}]}`)
	ann.next(topic)

	bob := f.open(1, claims{"sub": "bob"}, "")
	bob.say(`{"type":"bind","group":"room:1"}`).next(`"forbidden"`)
	pass := f.sign(claims{"join": "room:1", "for": "bob", "conn": bob.id, "member": "guest-7", "member_info": 7, "publish": true})
	bob.say(`{"type":"bind","group":"room:1","members":true,"token":%q}`, pass).next(`"ok"`)
	const both = `"members":[{"user":"ann","info":{"name":"Ann"}},{"user":"guest-7","info":7}]}`
	bob.next(both)
	bob.next(topic)
	ann.next(`"type":"join","group":"room:1","user":"guest-7","info":7}`)

	round := func() {
		f.deliver(2, pushdapi.Send{Group: "room:1", Except: ann.id, Event: "said", Data: []byte("1")}, 1)
		bob.next(`"group":"room:1","event":"said","data":1}`)
		f.deliver(1, pushdapi.Send{User: "ann", Except: ann.id, Data: []byte("2")}, 0)
		bob.say(`{"type":"publish","group":"room:1","event":"typing","data":3}`).next(`"ok"`)
		ann.next(`"event":"typing","from":"guest-7","data":3}`)
		ann.say(`{"type":"publish","group":"room:1","data":4}`).next(`"ok"`)
		bob.next(`"from":"ann","data":4}`)
		ann.say(`{"type":"publish","group":"news","data":0}`).next(`"forbidden"`)
		f.deliver(2, pushdapi.Send{Groups: []string{"room:1", "empty"}, Data: []byte("5")}, 2)
		ann.next(`"group":"room:1","data":5}`)
		bob.next(`"group":"room:1","data":5}`)
		tab := f.open(2, claims{"sub": "ann"}, "&subscribe=room:1&members=room:1&subscription_token=room:1@"+f.sign(claims{"join": "room:1", "for": "ann"}))
		tab.next(both)
		tab.next(topic)
		tab.say(`{"type":"publish","group":"room:1","data":0}`).next(`"forbidden"`)
		tab.say(`{"type":"unbind","group":"room:1"}`).next(`"ok"`)
		tab.say(`{"type":"logout","user":"ann"}`).next(`"ok"`)
	}
	round()
	for _, n := range f.nodes {
		upgraded := make(chan struct{})
		go func() { defer close(upgraded); n.upgrade() }()
		for i, busy := 0, true; busy; i++ { // no message of a client is lost meanwhile
			select {
			case <-upgraded:
				busy = false
			case <-time.After(time.Millisecond):
			}
			ann.say(`{"type":"publish","group":"room:1","data":%d}`, i).next(`"ok"`)
			bob.next(fmt.Sprintf(`"from":"ann","data":%d}`, i))
		}
		f.healthy()
		f.balanced()
	}
	round()

	ann.say(`{"type":"login","token":%q}`, f.sign(claims{"sub": "ann", "binds": []string{"room:*"}, "member_info": "Anne"})).next(`"ok"`)
	bob.next(`"user":"ann","info":"Anne","update":true}`)
	ann.next(`"update":true`)
	ann.say(`{"type":"publish","group":"room:1","data":0}`).next(`"forbidden"`)

	// A node that starts afresh gets the last value from the others.
	f.nodes[2].proc.Term(t)
	f.nodes[2].run()
	f.healthy()
	f.balanced()
	late := f.open(2, claims{"sub": "cy", "binds": []string{"*"}}, "")
	f.deliver(0, pushdapi.Send{Group: "none", Retain: true, Data: []byte("null")}, 0)
	late.say(`{"type":"bind","group":"none","last":true}`).next(`"ok"`)
	late.next(`"type":"no_last","group":"none"}`)
	testlan.Eventually(t, "the new node has the last value", func() bool {
		late.say(`{"type":"bind","group":"room:1","members":true,"last":true}`).next(`"ok"`)
		late.next(`"members"`)
		return strings.Contains(late.next(`"room:1"`), topic)
	})
}
