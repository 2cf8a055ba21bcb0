package session_test

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// BenchmarkLogin is a client that connects and leaves, whose user follows so many groups.
func BenchmarkLogin(b *testing.B) {
	for _, n := range []int{0, 10, 64} {
		b.Run(fmt.Sprint(n, " groups"), func(b *testing.B) {
			var f sessiontest.FollowsStore
			for i := range n {
				f.Groups = append(f.Groups, fmt.Sprint("group-", i))
			}
			r := sessiontest.StartWith(b, false, func(s *conn.Shared) { s.Store.Inbox = f })
			for i := 0; b.Loop(); i++ {
				r.WS(fmt.Sprint("user=u", i)).Conn.Close()
			}
		})
	}
}
