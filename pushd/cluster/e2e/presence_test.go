//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// tab is a client that keeps the member list of the room.
type tab struct {
	*socket
	user, node int

	mu   sync.Mutex
	list roster
}

// roster says by number which users are listed with the right info.
type roster [1000]bool

// follow reads the frames without a JSON decoder, which for 1,000 clients would need more CPU than the nodes.
func (c *tab) follow() {
	for {
		frame, err := readFrame(c.in)
		if err != nil {
			return
		}
		text := frame.Payload
		if frame.Header.OpCode == ws.OpPing {
			_ = ws.WriteFrame(c.Conn, ws.MaskFrame(ws.NewPongFrame(text))) // the next read fails too
		}
		head := text[:min(len(text), 80)]
		c.mu.Lock()
		if bytes.Contains(head, []byte(`"type":"members"`)) && !bytes.Contains(head, []byte(`"append"`)) {
			c.list = roster{}
		}
		for _, member := range bytes.Split(text, []byte(`"user":"u`))[1:] {
			number, rest, _ := bytes.Cut(member, []byte(`"`))
			user, _ := strconv.Atoi(string(number))
			name, named := bytes.CutPrefix(rest, []byte(`,"info":{"name":"User `)) // a leave frame has no info
			c.list[user] = named && bytes.HasPrefix(name, number) && name[len(number)] == '"'
		}
		c.mu.Unlock()
	}
}

func (c *tab) has(truth *roster) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.list == *truth
}

// presenceRoom takes a room on three nodes through reloads, second tabs and a crash. It returns how long the
// lists of all clients took to equal the truth after each.
func presenceRoom(t testing.TB, members int) map[string]time.Duration {
	f := startFleetOn(t, 3, func(*node) {}, "--presence-groups", "room:*")
	f.balanced()
	random, tabs, took := rand.New(rand.NewPCG(1, 2)), map[*tab]bool{}, map[string]time.Duration{}
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	open := func(user, node int) {
		token := f.sign(claims{"sub": userName(user), "binds": []string{"room:1"}, "member_info": claims{"name": fmt.Sprint("User ", user)}})
		s, err := dialSocket(f.nodes[node].addr, "subscribe=room:1&members=room:1&token="+token)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		c := &tab{socket: s, user: user, node: node}
		tabs[c] = true
		reading.Go(c.follow)
	}
	shut := func(which func(*tab) bool) (users []int) {
		for c := range tabs {
			if which(c) {
				c.Close()
				delete(tabs, c)
				users = append(users, c.user)
			}
		}
		return users
	}
	step := func(name string, do func()) {
		began := time.Now()
		do()
		truth := &roster{}
		for c := range tabs {
			truth[c.user] = true
		}
		testlan.Eventually(t, "all lists are right after "+name, func() bool {
			for c := range tabs {
				if !c.has(truth) {
					return false
				}
			}
			return true
		})
		took[name] = time.Since(began)
		t.Logf("%s: the lists of %d clients are right after %v", name, len(tabs), took[name])
	}
	began := time.Now()
	for user := range members - 1 { // one after the other, each once the node has accepted the previous
		open(user, user%3)
	}
	t.Logf("filling the room took %v", time.Since(began))
	step("last_join", func() { open(members-1, 0) })
	step("reloads", func() { // a fifth opens a second tab, a fifth reloads, and a tenth leaves
		for user := 0; user < members; user += 5 {
			open(user, random.IntN(3))
		}
		for _, user := range shut(func(c *tab) bool { return c.user%5 == 1 }) {
			open(user, (user+1)%3)
		}
		shut(func(c *tab) bool { return c.user%10 == 2 })
	})
	victim := int(partition.Assign([]string{"n1", "n2", "n3"})[partition.NameOf(true, []byte("room:1")).Partition()])
	step("crash", func() { // of the room's owner; half of its clients come back
		f.nodes[victim].proc.Kill()
		for _, user := range shut(func(c *tab) bool { return c.node == victim }) {
			if user%2 == 0 {
				open(user, (victim+1+user/2%2)%3)
			}
		}
	})
	return took
}

func TestPresenceRoomAgrees(t *testing.T) { presenceRoom(t, 150) }

// readFrame reads one frame as it is on the wire.
func readFrame(in io.Reader) (f ws.Frame, err error) {
	if f.Header, err = ws.ReadHeader(in); err == nil {
		f.Payload = make([]byte, f.Header.Length)
		_, err = io.ReadFull(in, f.Payload)
	}
	return f, err
}
