package session

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Some members do not read until their sockets are full, and some vanish. The others lose no byte.
func TestGroupWithFullAndBrokenSockets(t *testing.T) {
	for _, ring := range []string{"on", "off"} {
		t.Run("io_uring "+ring, func(t *testing.T) {
			const members, messages = 70, 250
			r, rnd := newRig(t, "write.io_uring", ring), rand.New(rand.NewPCG(4, 2))
			var clients []*client
			for i := range members {
				clients = append(clients, r.ws(fmt.Sprintf("user=u%d&group=g", i)))
			}
			r.do(func() {
				for slot := 1; slot <= members; slot += 3 {
					_ = unix.SetsockoptInt(int(r.table.Conns[slot].FD), unix.SOL_SOCKET, unix.SO_SNDBUF, 1)
				}
			})
			var sent []string
			for i := range messages {
				if i%50 == 25 {
					last := clients[len(clients)-1]
					clients = clients[:len(clients)-1]
					last.abort()
					last.conn.Close()
				}
				sent = append(sent, fmt.Sprint(i, strings.Repeat("x", rnd.IntN(1900))))
				r.sendGroup("g", `"`+sent[i]+`"`, 0)
				r.eventually("the message is queued", func() bool { return !r.table.delivery.Active() })
			}
			for _, c := range clients {
				for _, data := range sent {
					c.expectData(data)
				}
			}
			r.eventually("the queues are empty", func() bool { return r.table.Live() == len(clients) && r.table.Queues.Messages == 0 })
			r.do(func() {
				all := r.table.AllTotals()
				if all.WouldWait == 0 || all.Delivered+all.Dropped[push.DropClosed]+all.Dropped[push.DropGone] != all.Offered {
					t.Errorf("%d offered, %d delivered, dropped %v; sockets were full %d times", all.Offered, all.Delivered, all.Dropped, all.WouldWait)
				}
			})
		})
	}
}

// A connection that ends stays in the list of the next turn, and a new connection may get its slot.
func TestSlotThatIsListedTwiceIsWrittenOnce(t *testing.T) {
	r := newRig(t)
	var clients []*client
	for range 10 {
		clients = append(clients, r.ws("user=u"))
	}
	r.do(func() {
		r.table.Dirty = append(r.table.Dirty, 1, 2, 3)
		r.table.Item(&reactor.Item{Kind: reactor.KindAll, Msg: r.message("1", slab.Meta{})})
	})
	r.eventually("the broadcast has ended", func() bool { return !r.table.delivery.Active() })
	r.send("u", "2", slab.Meta{})
	for _, c := range clients {
		c.expectData("1")
		c.expectData("2")
	}
}
