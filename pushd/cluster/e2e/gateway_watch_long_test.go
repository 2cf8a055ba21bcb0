//go:build e2e && long

package e2e

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/impact"
)

// everySecond calls f until the test ends, or stop is called.
func everySecond(t testing.TB, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(time.Second); ctx.Err() == nil; <-tick {
			f(ctx)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// healthPage returns a page of a host's health port, and whether its status is 200.
func healthPage(address, path string) (string, bool) {
	response, err := (&http.Client{Timeout: askMax}).Get("http://" + address + ":7404" + path)
	if err != nil {
		return "", false
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text), response.StatusCode == http.StatusOK
}

// pinnedClient connects to one address whenever a load balancer would allow it, and stays until it is disconnected.
type pinnedClient struct {
	address   string
	connected atomic.Bool
	received  atomic.Int64
	starved   atomic.Int64 // checks in a row, a second apart, at which the host was ready but had delivered nothing
}

// pinClient sends a host's client messages through the first member. The test fails if none arrives for a minute while the
// host is ready.
func (j *joined) pinClient(host string) *pinnedClient {
	c, api := &pinnedClient{address: j.lan.Addr(host)}, j.nodes[0].api
	token := j.do("", "token", "--sub", host, "--key", j.home+"/pushctl/fleet/client-tokens.key")
	var longest int64
	j.t.Cleanup(func() {
		j.t.Logf("the client of %s got %d messages, and waited up to %d s on a ready node", host, c.received.Load(), longest)
		if longest > 60 {
			j.t.Error("that is over a minute")
		}
	})
	everySecond(j.t, func(ctx context.Context) { c.listen(ctx, token) })
	everySecond(j.t, func(ctx context.Context) {
		_, _ = api.Send(ctx, pushdapi.Send{User: host, Data: []byte(`"pinned"`)}) // a failure starves the client
	})
	everySecond(j.t, func(context.Context) {
		if c.hostIsReady() {
			longest = max(longest, c.starved.Add(1))
		} else {
			c.starved.Store(0)
		}
	})
	return c
}

func (c *pinnedClient) hostIsReady() bool {
	_, ready := healthPage(c.address, "/readyz")
	return ready
}

func (c *pinnedClient) listen(ctx context.Context, token string) {
	if !c.hostIsReady() {
		return
	}
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.address+":7400/connect?token="+token, nil)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return
	}
	defer response.Body.Close()
	c.connected.Store(true)
	defer c.connected.Store(false)
	for frames := bufio.NewScanner(response.Body); frames.Scan(); {
		if strings.Contains(frames.Text(), `"pinned"`) {
			c.received.Add(1)
			c.starved.Store(0)
		}
	}
}

// forbidPages watches the members for the alert UsersAffected, which pages at once. The alerts about single nodes and links
// wait for a minute, within which isHealthy requires their problems to end.
func (j *joined) forbidPages() (stop func()) {
	ratios := regexp.MustCompile(`(?m)^pushd_impact_ratio.* (\S+)$`)
	return everySecond(j.t, func(context.Context) {
		for _, n := range j.nodes {
			metrics, _ := healthPage(j.lan.Addr(n.id), "/metrics")
			for _, m := range ratios.FindAllStringSubmatch(metrics, -1) {
				if ratio, _ := strconv.ParseFloat(m[1], 64); ratio >= impact.CriticalShare {
					j.t.Errorf("%s pages: %s", n.id, m[0])
				}
			}
		}
	})
}
