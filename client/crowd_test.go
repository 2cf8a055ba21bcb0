package client

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

// crowd is a node that counts who comes when.
type crowd struct {
	*world
	down bool
	came map[int64]int // attempts by tenth of a second
}

func (c *crowd) RoundTrip(r *http.Request) (*http.Response, error) {
	c.mu.Lock()
	c.came[time.Now().UnixMilli()/100]++
	down := c.down
	c.mu.Unlock()
	if down {
		return nil, errors.New("nobody listens")
	}
	l, response := c.open(r)
	go l.tell(`{"type":"hello","ping_ms":100000000}`) // ends once it is read
	return response, nil
}

// fall ends all lines, and returns the most attempts within a tenth of a second until all are back.
func (c *crowd) fall(down time.Duration) (most int) {
	c.mu.Lock()
	all := c.lines
	c.lines, c.down = nil, down > 0
	c.mu.Unlock()
	for _, l := range all {
		l.conn.Close()
	}
	time.Sleep(down)
	c.mu.Lock()
	c.down, c.came = false, map[int64]int{}
	c.mu.Unlock()
	time.Sleep(time.Minute)
	synctest.Wait()
	if len(c.lines) != len(all) {
		c.t.Errorf("%d of %d came back", len(c.lines), len(all))
	}
	for _, n := range c.came {
		most = max(most, n)
	}
	return most
}

func TestTenThousandComeBackSpread(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := &crowd{world: &world{t: t}, came: map[int64]int{}}
		ctx, stop := context.WithCancel(t.Context())
		for range 10_000 {
			one := New("http://push.example/connect", Options{Transport: c})
			go one.Run(ctx) // ends with ctx
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if most := c.fall(0); most > 1200 { // it is there again at once
			t.Errorf("%d within 100 ms", most)
		}
		if most := c.fall(6 * time.Second); most > 400 {
			t.Errorf("%d within 100 ms after an outage", most)
		}
		stop()
		time.Sleep(time.Minute)
	})
}
