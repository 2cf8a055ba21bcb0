//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/keeper/nodes"
)

// BenchmarkBystander makes one of four nodes fail for 12 s at default settings. The node has neither the publisher nor
// the clients. A delay counts from the time at which the message was due, so it includes any wait of the publisher.
func BenchmarkBystander(b *testing.B) {
	for _, kind := range []string{"kill", "pause", "one-way cut"} {
		for _, rate := range []int{1000, 10_000} {
			b.Run(fmt.Sprint(kind, "/", rate), func(b *testing.B) { measureBystander(b, kind, rate) })
		}
	}
}

const (
	busyUsers    = 200
	quietClients = 100 // each in 10 groups of its own
)

// tally is what one client has received.
type tally struct {
	messages, misplaced, gaps atomic.Int64
	longest                   atomic.Int64 // delay in ns
}

// count reads frames until the connection closes.
func (c *tally) count(s *socket, began time.Time) {
	_ = s.SetReadDeadline(time.Time{})
	var last time.Duration
	for text, err := s.read(); err == nil; text, err = s.read() {
		var frame struct {
			Type string
			Data struct{ Due time.Duration }
		}
		_ = json.Unmarshal(text, &frame) // a broken frame counts as misplaced
		switch {
		case frame.Type == "gap":
			c.gaps.Add(1)
		case frame.Type != "":
		case frame.Data.Due <= last:
			c.misplaced.Add(1)
		default:
			last = frame.Data.Due
			c.longest.Store(max(c.longest.Load(), int64(time.Since(began)-last)))
			c.messages.Add(1)
		}
	}
}

func measureBystander(b *testing.B, kind string, rate int) {
	const before, during, after = time.Second, 12 * time.Second, 4 * time.Second
	const entry, bystander, gateway = 0, 1, 2 // a one-way cut leads to the next node
	f := startFleetWith(b, nodes.DefaultTiming(), 4, func(*node) {})
	f.balanced()
	began, all := time.Now(), make([]tally, busyUsers+quietClients)
	for i := range all {
		c := claims{"sub": userName(i)}
		if i >= busyUsers {
			var groups []string
			for k := range 10 {
				groups = append(groups, groupName(10*i+k))
			}
			c["groups"] = groups
		}
		go all[i].count(f.open(gateway, c, ""), began) // ends with the benchmark
	}
	messages := rate * int((before+during+after)/time.Second)
	var publisher sync.WaitGroup
	publisher.Go(func() { publishAtRate(b, f.nodes[entry], began, messages, rate) })
	<-time.After(before)
	undo := f.mishaps()[kind](f.nodes[bystander])
	<-time.After(during)
	undo()
	publisher.Wait()
	<-time.After(2 * time.Second) // for the last messages and gaps

	percent := func(clients []tally, matches func(*tally) bool) (sum float64) {
		for i := range clients {
			if matches(&clients[i]) {
				sum += 100 / float64(len(clients))
			}
		}
		return sum
	}
	hasGap := func(c *tally) bool { return c.gaps.Load() > 0 }
	b.ReportMetric(percent(all[:busyUsers], func(c *tally) bool { return c.messages.Load() < int64(messages/2/busyUsers) }), "users-with-loss-%")
	b.ReportMetric(percent(all[:busyUsers], func(c *tally) bool { return c.misplaced.Load() > 0 }), "users-with-repeat-or-disorder-%")
	b.ReportMetric(percent(all[:busyUsers], hasGap), "users-with-gap-%")
	b.ReportMetric(percent(all[busyUsers:], hasGap), "quiet-with-gap-%")
	var longest int64
	for i := range all {
		longest = max(longest, all[i].longest.Load())
	}
	b.ReportMetric(time.Duration(longest).Seconds(), "longest-delay-s")
	b.ReportMetric(0, "ns/op")
}

// publishAtRate sends messages of about 200 B in one stream. Half of them go to the busy users in turn. The others go
// to offline users, who share partitions with the quiet clients.
func publishAtRate(b *testing.B, entry *node, began time.Time, messages, rate int) {
	stream, start := entry.api.Publish(b.Context(), false, nil), time.Since(began)
	for i := range messages {
		due := start + time.Duration(i)*time.Second/time.Duration(rate)
		if wait := due - time.Since(began); wait > 0 {
			_ = stream.Flush() // Close reports all errors
			<-time.After(max(wait, 5*time.Millisecond))
		}
		user := userName(i / 2 % busyUsers)
		if i%2 == 1 {
			user = fmt.Sprint("offline", i)
		}
		_ = stream.Send(&pushdapi.Send{User: user, Data: fmt.Appendf(nil, `{"due":%d,"pad":"%170s"}`, due, "")})
	}
	if _, err := stream.Close(); err != nil {
		b.Error(err)
	}
}
