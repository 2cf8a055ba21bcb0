package output_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Some members do not read until their sockets are full, and some vanish. The others lose no byte.
func TestGroupWithFullAndBrokenSockets(t *testing.T) {
	for _, ring := range []string{"on", "off"} {
		t.Run("io_uring "+ring, func(t *testing.T) {
			const members, messages = 70, 250
			r, rnd := sessiontest.New(t, "write.io_uring", ring), rand.New(rand.NewPCG(4, 2))
			var clients []*sessiontest.Client
			for i := range members {
				clients = append(clients, r.WS(fmt.Sprintf("user=u%d&group=g", i)))
			}
			r.Do(func() {
				for slot := 1; slot <= members; slot += 3 {
					_ = unix.SetsockoptInt(r.Conns.Conn(uint32(slot)).FD(), unix.SOL_SOCKET, unix.SO_SNDBUF, 1)
				}
			})
			var sent []string
			for i := range messages {
				if i%50 == 25 {
					last := clients[len(clients)-1]
					clients = clients[:len(clients)-1]
					last.Abort()
					last.Conn.Close()
				}
				sent = append(sent, fmt.Sprint(i, strings.Repeat("x", rnd.IntN(1900))))
				r.SendGroup("g", `"`+sent[i]+`"`, 0)
				r.Eventually("the message is queued", func() bool { return !r.Delivery.Active() })
			}
			for _, c := range clients {
				for _, data := range sent {
					c.ExpectData(data)
				}
			}
			r.Eventually("the queues are empty", func() bool { return r.Table.Live() == len(clients) && r.Conns.Queues.Messages == 0 })
			r.Do(func() {
				all := r.Instruments.Meter.AllTotals()
				if all.WouldWait == 0 || all.Delivered+all.Dropped[push.DropClosed]+all.Dropped[push.DropGone] != all.Offered {
					t.Errorf("%d offered, %d delivered, dropped %v; sockets were full %d times", all.Offered, all.Delivered, all.Dropped, all.WouldWait)
				}
			})
		})
	}
}

// A connection that ends stays in the list of the next turn, and a new connection may get its slot.
func TestSlotThatIsListedTwiceIsWrittenOnce(t *testing.T) {
	r := sessiontest.New(t)
	var clients []*sessiontest.Client
	for range 10 {
		clients = append(clients, r.WS("user=u"))
	}
	r.Do(func() {
		for slot := uint32(1); slot <= 3; slot++ {
			r.Conns.MarkDirty(slot)
			r.Conns.Conn(slot).Clean()
		}
		r.Table.Item(&reactor.Item{Kind: reactor.KindAll, Msg: r.Message("1", slab.Meta{})})
	})
	r.Eventually("the broadcast has ended", func() bool { return !r.Delivery.Active() })
	r.Send("u", "2", slab.Meta{})
	for _, c := range clients {
		c.ExpectData("1")
		c.ExpectData("2")
	}
}
