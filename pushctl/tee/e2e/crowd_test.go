//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	"github.com/golang-jwt/jwt/v5"
)

// This load generator is the reference for the tee's predictions, so it must use no package of the project.

// workload is the traffic at 1x. Rates are per second. All but hot grow with the load.
type workload struct {
	users          int
	tls, tokens    bool
	visit          time.Duration // the time until a user reconnects; 0 for never
	path           string        // of publish requests; "" for a stream
	direct, stored float64
	private, rooms float64 // to a group per user, and to rooms of 20
	hot            float64 // to one group of all users
}

// crowd is the users and the back end of one node.
type crowd struct {
	workload
	node    *node
	ctx     context.Context
	stop    func()
	running sync.WaitGroup

	mu             sync.Mutex
	conns          map[int]net.Conn // by user
	delays, logins []time.Duration
	failures       int
}

func startCrowd(t testing.TB, n *node, w workload, load float64) *crowd {
	ctx, cancel := context.WithCancel(t.Context())
	c := &crowd{workload: w, node: n, ctx: ctx, conns: map[int]net.Conn{}}
	c.users = int(float64(w.users) * load)
	c.stop = func() {
		cancel()
		c.running.Wait()
	}
	t.Cleanup(c.stop)
	arriving, arrived := make(chan struct{}, 32), make(chan struct{})
	for user := range c.users {
		arriving <- struct{}{}
		c.running.Go(func() { c.live(user, sync.OnceFunc(func() { <-arriving }), arrived) })
	}
	for range cap(arriving) {
		arriving <- struct{}{}
	}
	close(arrived)
	send := c.publisher()
	c.publish(send, w.direct*load, `"user":"u%d"`, c.users)
	c.publish(send, w.stored*load, `"class":"stored","user":"u%d"`, c.users)
	c.publish(send, w.private*load, `"group":"private%d"`, c.users)
	c.publish(send, w.rooms*load, `"group":"room%d"`, 3*c.users/20)
	c.publish(send, w.hot, `"group":"hot%d"`, 1)
	return c
}

func (c *crowd) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *crowd) pause(d time.Duration) {
	select {
	case <-c.ctx.Done():
	case <-time.After(d):
	}
}

func (c *crowd) address(user int) string {
	groups := []string{}
	if c.private > 0 || c.rooms > 0 {
		groups = append(groups, fmt.Sprint("private", user))
	}
	for layer := 0; c.rooms > 0 && layer < 3; layer++ {
		groups = append(groups, fmt.Sprint("room", (user+7*layer)%c.users/20*3+layer))
	}
	if c.hot > 0 {
		groups = append(groups, "hot0")
	}
	query := url.Values{"user": {fmt.Sprint("u", user)}, "group": groups}
	if c.tokens {
		claims := jwt.MapClaims{"sub": query.Get("user"), "groups": groups, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
		token, _ := jwt.NewWithClaims(jwt.SigningMethodRS256, claims).SignedString(c.node.key)
		query = url.Values{"token": {token}, "resume": {"1"}, "gpos": {"@"}}
	}
	if c.tls {
		return "wss://" + c.node.secure + "/connect?" + query.Encode()
	}
	return "ws://" + c.node.plain + "/connect?" + query.Encode()
}

// live keeps a user connected. Visits begin when all users have arrived.
func (c *crowd) live(user int, attempted func(), arrived <-chan struct{}) {
	defer attempted()
	address, last := c.address(user), ""
	rng := rand.New(rand.NewPCG(1, uint64(user)))
	// The visits end at even intervals, so that a short measurement has its share of them.
	var leaves time.Time
	first := c.visit * time.Duration(user+1) / time.Duration(c.users)
	for tries := 1; c.ctx.Err() == nil; tries++ {
		wait := time.Duration(rng.Int64N(int64(500*time.Millisecond) << min(tries, 6)))
		dialer := ws.Dialer{Timeout: 10 * time.Second, TLSConfig: &tls.Config{InsecureSkipVerify: true},
			OnStatusError: func(_ int, _ []byte, response io.Reader) {
				text, _ := io.ReadAll(response)
				ms, _ := strconv.Atoi(field(text, "retry_ms"))
				wait = cmp.Or(time.Duration(ms)*time.Millisecond, wait)
			}}
		began := time.Now()
		conn, buffered, _, err := dialer.Dial(c.ctx, address+last)
		attempted()
		if err != nil {
			c.locked(func() { c.failures++ })
			c.pause(wait)
			continue
		}
		tries = 0
		c.locked(func() {
			c.conns[user] = conn
			c.logins = append(c.logins, time.Since(began))
		})
		if c.visit > 0 {
			<-arrived
			leaves = cmp.Or(leaves, time.Now().Add(first-c.visit)).Add(c.visit) // a slow login does not postpone the next one
			_ = conn.SetReadDeadline(leaves)
		}
		if position := c.read(conn, cmp.Or(buffered, bufio.NewReaderSize(conn, 512))); position != "" && c.tokens {
			last = "&last=" + url.QueryEscape(position)
		}
		c.locked(func() { delete(c.conns, user) })
	}
}

func field(frame []byte, name string) string {
	_, rest, _ := bytes.Cut(frame, []byte(`"`+name+`":`))
	return strings.Trim(string(rest[:max(bytes.IndexAny(rest, ",}"), 0)]), `"`)
}

func (c *crowd) read(conn net.Conn, in io.Reader) (position string) {
	defer conn.Close()
	defer context.AfterFunc(c.ctx, func() { conn.Close() })()
	opened := time.Now().UnixNano()
	for {
		frame, err := wsutil.ReadServerText(struct {
			io.Reader
			io.Writer
		}{in, conn})
		if err != nil {
			return position
		}
		position = cmp.Or(field(frame, "pos"), position)
		if sent, _ := strconv.ParseInt(field(frame, "sent"), 10, 64); sent > opened {
			c.locked(func() { c.delays = append(c.delays, time.Since(time.Unix(0, sent))) })
		}
		if c.tokens && field(frame, "ack") == "true" {
			_ = wsutil.WriteClientText(conn, fmt.Appendf(nil, `{"type":"ack","pos":%q}`, position))
		}
	}
}

// publish sends messages at random times, whether or not the node keeps up.
func (c *crowd) publish(send func(string), rate float64, target string, targets int) {
	rng := rand.New(rand.NewPCG(2, uint64(len(target))))
	c.running.Go(func() {
		for due := time.Now(); rate > 0 && c.ctx.Err() == nil; c.pause(time.Until(due)) {
			send(fmt.Sprintf("{"+target+`,"data":{"sent":%d,"ack":%t,"text":"%0150d"}}`+"\n", rng.IntN(targets), due.UnixNano(), strings.Contains(target, "stored"), 0))
			due = due.Add(time.Duration(rng.ExpFloat64() / rate * float64(time.Second)))
		}
	})
}

func (c *crowd) publisher() func(line string) {
	transport := &http.Transport{MaxIdleConnsPerHost: 48, MaxConnsPerHost: 48}
	post := func(path string, body io.Reader) {
		request, _ := http.NewRequestWithContext(c.ctx, "POST", "http://"+c.node.private+path, body)
		response, err := transport.RoundTrip(request)
		if err == nil {
			_, err = io.Copy(io.Discard, response.Body)
			response.Body.Close()
		}
		if err != nil || response.StatusCode >= 300 {
			c.locked(func() { c.failures++ })
		}
	}
	if c.path != "" {
		return func(line string) { c.running.Go(func() { post(c.path, strings.NewReader(line)) }) }
	}
	body, stream := io.Pipe()
	context.AfterFunc(c.ctx, func() { body.Close() })
	c.running.Go(func() { post("/v1/publish", body) })
	return func(line string) { _, _ = io.WriteString(stream, line) }
}

func p99(times []time.Duration) time.Duration {
	if len(times) == 0 {
		return 0
	}
	slices.Sort(times)
	return times[len(times)*99/100]
}

// meets applies the goal of tee capacity to the next seconds.
func (c *crowd) meets(goal, step time.Duration) (met bool) {
	c.pause(step / 4)
	c.locked(func() { c.delays, c.logins, c.failures = nil, nil, 0 })
	c.pause(step)
	c.locked(func() {
		met = len(c.delays) > 0 && p99(c.delays) < goal && p99(c.logins) < 2*time.Second && c.failures <= len(c.delays)/1000
		// A growing backlog of logins would miss the goal only after the step.
		if c.visit > 0 && float64(len(c.logins)) < 0.95*float64(c.users)*step.Seconds()/c.visit.Seconds() {
			met = false
		}
	})
	return met
}

// storm cuts off 19 of 20 users, and returns the time until they are back.
func (c *crowd) storm() time.Duration {
	began := time.Now()
	cut, back := 0, 0
	c.locked(func() {
		c.logins = nil
		for user, conn := range c.conns {
			if user%20 != 0 {
				cut++
				_ = conn.SetReadDeadline(began)
			}
		}
	})
	for back < cut && time.Since(began) < 5*time.Minute {
		c.pause(10 * time.Millisecond)
		c.locked(func() { back = len(c.logins) })
	}
	return time.Since(began)
}
