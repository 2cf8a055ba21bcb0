//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pushclient "github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/keeper/nodes"
)

// visitors are users who connect a few times, chat in a room, and never return. New names all the time
// reveal any state that a node keeps for too long.
type visitors struct {
	*fleet
	users, connects, published, refused, stored, lost, gaps atomic.Int64
}

// visitor is one of them.
type visitor struct {
	*visitors
	user, room, pos string
	confirmed       []string // IDs of stored messages
	received        sync.Map // by ID
}

func (v *visitor) anyNode() *node { return v.nodes[rand.IntN(len(v.nodes))] }

func (v *visitor) send(m pushdapi.Send) {
	m.ID, m.Data = fmt.Sprint(v.published.Add(1)), fmt.Appendf(nil, `"%198d"`, 0)
	r, err := v.anyNode().api.Send(v.t.Context(), m)
	if err != nil {
		v.refused.Add(1)
	} else if r.Stored == 1 {
		v.stored.Add(1)
		v.confirmed = append(v.confirmed, m.ID)
	}
}

// connected runs do while the user has a connection to a random node.
func (v *visitor) connected(do func()) {
	onMessage := func(_ context.Context, m pushclient.Message) error { v.received.Store(m.ID, true); return nil }
	c := pushclient.New("ws://"+v.anyNode().addr+"/connect", pushclient.Options{
		Pos:       v.pos,
		Token:     func(context.Context) (string, error) { return v.sign(claims{"sub": v.user}), nil },
		OnOpen:    func() { v.connects.Add(1) },
		OnGap:     func(context.Context, pushclient.Gap) error { v.gaps.Add(1); return nil },
		OnMessage: onMessage,
	})
	var listed atomic.Bool
	c.Subscribe(v.room, pushclient.SubscriptionOptions{
		OnMessage: onMessage,
		OnMembers: func(context.Context, pushclient.Members) error { listed.Store(true); return nil },
	})
	ctx, cancel := context.WithCancel(v.t.Context())
	ended := make(chan error)
	go func() { ended <- c.Run(ctx) }() // ends with ctx
	do()
	for end := time.Now().Add(testlan.Patience); (v.missing() > 0 || !listed.Load()) && time.Now().Before(end); {
		<-time.After(100 * time.Millisecond)
	}
	cancel()
	if err := <-ended; !listed.Load() {
		v.t.Errorf("%s got no member list: %v", v.user, err)
	}
	v.pos = c.Pos()
}

func (v *visitor) missing() int {
	v.confirmed = slices.DeleteFunc(v.confirmed, func(id string) bool { _, ok := v.received.Load(id); return ok })
	return len(v.confirmed)
}

func (all *visitors) visit() {
	n := all.users.Add(1)
	v := &visitor{visitors: all, user: userName(int(n)), room: fmt.Sprint("room:", n/10)}
	notification := pushdapi.Send{User: v.user, Class: "stored"}
	for range 3 {
		v.send(notification)
		v.connected(func() {
			for _, m := range []pushdapi.Send{{User: v.user}, {Group: v.room}, notification, {Group: v.room}} {
				<-time.After(rand.N(15 * time.Second))
				v.send(m)
			}
		})
	}
	v.lost.Add(int64(v.missing()))
}

// BenchmarkEndurance runs three nodes for E2E_NEMESIS with E2E_CLIENTS visitors at a time. It fails if a stored
// message is lost, or if a node's median memory grows by 10 % from the third quarter of the run to the fourth.
// Retention is short, so that the store and the history are full in the first half.
func BenchmarkEndurance(b *testing.B) {
	const samples = 120
	length := testlan.RageFor(b, 2*time.Hour)
	all := &visitors{fleet: startFleetWith(b, nodes.DefaultTiming(), 3, func(*node) {}, "--inbox", "3", "--presence-groups", "room:*",
		"--knob", "inbox.age_max=10m", "--knob", "history.bytes_max=1MiB")}
	var running sync.WaitGroup
	end := time.Now().Add(length)
	for range crowdSize(b, 150) {
		running.Go(func() {
			for time.Now().Before(end) {
				all.visit()
			}
		})
	}
	memory := map[*node][]float64{}
	for range samples {
		<-time.After(length / samples)
		line := fmt.Sprintf("%d connects, %d messages, %d lost", all.connects.Load(), all.published.Load(), all.lost.Load())
		for _, n := range all.nodes {
			if s := n.stats(); s != nil {
				memory[n] = append(memory[n], float64(s.Memory.OwnBytes)/1e6)
				line += fmt.Sprintf("; %s has %d MB (heap %d)", n.id, s.Memory.OwnBytes/1e6, s.Memory.HeapBytes/1e6)
			}
		}
		b.Log(line)
	}
	running.Wait()
	all.healthy()
	for n, series := range memory {
		var medians [4]float64
		for i := range medians {
			quarter := slices.Sorted(slices.Values(series[i*len(series)/4 : (i+1)*len(series)/4]))
			medians[i] = quarter[len(quarter)/2]
		}
		b.Logf("%s: %.1f MB in the four quarters", n.id, medians)
		if medians[3] >= 1.1*medians[2] {
			b.Errorf("the memory of %s keeps growing", n.id)
		}
	}
	b.Logf("%d users, %d connects, %d messages, %d refused, %d stored, %d gaps",
		all.users.Load(), all.connects.Load(), all.published.Load(), all.refused.Load(), all.stored.Load(), all.gaps.Load())
	if all.lost.Load() > 0 || all.stored.Load() == 0 {
		b.Errorf("%d of %d stored messages were lost", all.lost.Load(), all.stored.Load())
	}
}
