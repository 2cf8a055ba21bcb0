package fleet

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
)

// A crash costs a client a gap until the standby has its log, so the offer must not wait for the regular tick.
func TestLoginIsOfferedToTheStandbyAtOnce(t *testing.T) {
	for delay := time.Duration(0); delay < routing.TickEvery; delay += 60 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t, rand: rand.New(nearby{}), ring: 8}
			for range 3 {
				w.start()
			}
			defer w.close()
			time.Sleep(10*time.Second + delay)
			c := &modelClient{w: w}
			c.come(w.nodes[0])
			defer c.leave()
			<-c.ready
			c.log.Show()
			time.Sleep(4 * wakeDelay)
			synctest.Wait()
			if !slices.ContainsFunc(w.nodes[1:], func(n *modelNode) bool {
				s := n.Logs.Of(recent.Name{IsUser: true, Text: "u"}).Status()
				return s.Agreed && s.Position == c.log.Status().Position
			}) {
				t.Errorf("login after %v: no other node has the position", delay)
			}
		})
	}
}

// nearby is a source of random numbers that gives every link the shortest delay.
type nearby struct{}

func (nearby) Uint64() uint64 { return 1 << 32 }
