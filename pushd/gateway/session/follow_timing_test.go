package session

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// following is an inbox whose users all follow the same groups.
type following struct {
	storeNode
	groups []string
}

func (f following) Keeps() bool { return true }

func (f following) Ack(string, uint64) {}

func (f following) Last() uint64 { return 7 }

func (f following) Follows(string) []string { return f.groups }

func (f following) Read(q store.Ask) bool {
	go q.Got(&store.Batch{Upto: 7})
	return true
}

// BenchmarkLogin is a client that connects and leaves, whose user follows so many groups.
func BenchmarkLogin(b *testing.B) {
	for _, n := range []int{0, 10, 64} {
		b.Run(fmt.Sprint(n, " groups"), func(b *testing.B) {
			var f following
			for i := range n {
				f.groups = append(f.groups, fmt.Sprint("group-", i))
			}
			r := startRigWith(b, false, func(s *conn.Shared) { s.Inbox = f })
			for i := 0; b.Loop(); i++ {
				r.ws(fmt.Sprint("user=u", i)).conn.Close()
			}
		})
	}
}

func (following) FollowsKnown(string) bool { return true }

func (following) Alone() bool { return false }

func (following) Began() uint64 { return 1 }
