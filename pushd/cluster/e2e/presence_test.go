package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testlan"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// tab is a client that keeps the member list of the room.
type tab struct {
	*socket
	user, node int

	mu   sync.Mutex
	list map[string]string // info by user
}

func (c *tab) follow() {
	type member struct {
		User string
		Info json.RawMessage
	}
	for {
		text, err := c.read()
		var f struct {
			member
			Type    string
			Append  bool
			Members []member
		}
		if err != nil || json.Unmarshal(text, &f) != nil {
			return
		}
		c.mu.Lock()
		switch {
		case f.Type == "members" && !f.Append:
			c.list = make(map[string]string, len(f.Members))
		case f.Type == "join":
			c.list[f.User] = string(f.Info) // panics before the list
		case f.Type == "leave":
			delete(c.list, f.User)
		}
		for _, m := range f.Members {
			c.list[m.User] = string(m.Info)
		}
		c.mu.Unlock()
	}
}

func (c *tab) has(truth map[string]string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Equal(c.list, truth)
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
		token := f.sign(claims{"sub": userName(user), "member_info": claims{"name": fmt.Sprint("User ", user)}})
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
		truth := map[string]string{}
		for c := range tabs {
			truth[userName(c.user)] = fmt.Sprintf(`{"name":"User %d"}`, c.user)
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
		t.Logf("%s: %d clients list %d members after %v", name, len(tabs), len(truth), took[name])
	}
	step("joins", func() {
		for user := range members {
			open(user, user%3)
		}
	})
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
