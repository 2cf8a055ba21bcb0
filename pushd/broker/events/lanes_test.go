package events

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// slowBackEnd takes up to half a second for a request, and checks the order of each user's messages.
type slowBackEnd struct {
	t *testing.T

	mu            sync.Mutex
	random        *rand.Rand
	failing       float64        // the share of requests
	last          map[string]int // the number of each user's last message
	taken         int
	running, most int
}

func (b *slowBackEnd) RoundTrip(q *http.Request) (*http.Response, error) {
	var in struct{ Data struct{ Events []event } }
	if err := json.NewDecoder(q.Body).Decode(&in); err != nil {
		return nil, err
	}
	b.mu.Lock()
	b.running++
	b.most = max(b.most, b.running)
	delay, fails := 400*time.Millisecond+time.Duration(b.random.IntN(100))*time.Millisecond, b.random.Float64() < b.failing
	b.mu.Unlock()
	time.Sleep(delay)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running--
	if fails {
		return status(http.StatusServiceUnavailable)
	}
	for _, e := range in.Data.Events {
		var data struct{ N int }
		if e.Type != "up" || json.Unmarshal(e.Data, &data) != nil {
			continue
		}
		if data.N != b.last[e.User]+1 {
			b.t.Errorf("%s has message %d after %d", e.User, data.N, b.last[e.User])
		}
		b.last[e.User] = data.N
		b.taken++
	}
	return status(http.StatusNoContent)
}

func TestRequestsSideBySideKeepEachUsersOrder(t *testing.T) {
	const users, rounds = 500, 12
	// Each round uses the next of the values of events.requests_max.
	f := func(values string, failing float64, within time.Duration, mostMin, mostMax int) {
		synctest.Test(t, func(t *testing.T) {
			b := &slowBackEnd{t: t, random: rand.New(rand.NewPCG(1, 2)), failing: failing, last: map[string]int{}}
			knobs := knob.NewRegistry()
			feed := New(Config{Target: Target{URL: "http://back.test/in", Secrets: [][]byte{[]byte("secret")}}, Node: "gw-1", Epoch: "e1",
				Knobs: NewKnobs(knobs), Log: slog.New(slog.DiscardHandler), Transport: b})
			feed.Start()
			defer feed.Leave()
			requests := strings.Fields(values)
			for round := range rounds {
				if _, err := knobs.Set("events.requests_max", requests[round%len(requests)], "test", ""); err != nil {
					t.Fatal(err)
				}
				for user := range users {
					data := fmt.Appendf(nil, `{"n":%d,"text":"%0200d"}`, round+1, 0)
					if err := feed.Up(Sender{Users: []string{fmt.Sprint("user-", user)}, Conn: "c"}, data, nil); err != nil {
						t.Fatal(err)
					}
				}
			}
			time.Sleep(within)
			queued := feed.Stats().Bytes
			b.mu.Lock()
			defer b.mu.Unlock()
			if b.taken != users*rounds || queued != 0 || b.most < mostMin || b.most > mostMax {
				t.Errorf("with %s at a time, the back end has %d messages after %v, from up to %d requests at a time; %d bytes wait", values, b.taken, within, b.most, queued)
			}
		})
	}
	f("1", 0, 20*time.Second, 1, 1)
	f("32", 0, 3*time.Second, 16, 32)
	f("8", 0.3, time.Hour, 2, 8)
	f("8 3 64 1", 0.1, time.Hour, 2, 64)
}
