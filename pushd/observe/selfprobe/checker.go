package selfprobe

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	checkTimeout = 3 * time.Second
	checkBytes   = 3000 // fills an Ethernet packet, so that an MTU hole shows
	intervalMin  = 10 * time.Millisecond
)

// Listener is a client address of a node.
type Listener struct {
	Addr       netip.AddrPort
	Proxy, TLS bool
}

// Target is a node to check.
type Target struct {
	Node string
	Host string                                            // at which this node reaches it
	Ask  func(ctx context.Context, question string) []byte // calls its Answer; nil is no answer
}

// CheckerConfig is what a Checker needs of its node.
type CheckerConfig struct {
	Node       string
	Interval   func() time.Duration                      // 0 is off
	Listeners  func() []Listener                         // none while the node is not meant to accept clients
	Expect     func(from netip.AddrPort, message string) // see conn.ExpectedChecks
	Next       func() (Target, bool)                     // the one other node that this node checks
	Stats      func() *pushdapi.Stats                    // the last sample, or nil
	CheckOwner func(node string) (confirmed bool)        // see routing.Node
	Replicas   func() map[string]string                  // the addresses to test, by node; none while the store works
	Paths      Paths
	Domains    Domains
}

// Checker fetches test messages through the client listeners of the next node, and through those of its own node that
// no other node verifies. The checked node keeps the results, because only it knows when a failure is expected.
type Checker struct {
	c        CheckerConfig
	timeout  time.Duration
	paused   atomic.Bool
	neighbor atomic.Pointer[neighbor]
	paths    pathState

	mu          sync.Mutex
	results     map[resultKey]result
	owner       ownerCheck
	unreachable []string      // replicas
	arrivals    []string      // the last test messages to this node
	arrived     chan struct{} // closed and replaced for each
}

// NewChecker returns a checker without results.
func NewChecker(c CheckerConfig) *Checker {
	return &Checker{c: c, timeout: checkTimeout, results: map[resultKey]result{}, arrived: make(chan struct{})}
}

// Pause stops or resumes the checks of this node's listeners.
func (c *Checker) Pause(on bool) { c.paused.Store(on) }

// Run checks until stop is closed.
func (c *Checker) Run(stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { c.repeat(ctx, c.c.Next, c.check) })
	running.Go(func() { c.repeat(ctx, c.c.Next, c.checkOwner, c.askForProblems) })
	running.Go(func() { c.repeat(ctx, c.self, c.check, c.checkReplicas) })
	running.Go(func() { c.repeat(ctx, c.self, c.checkPaths) })
	running.Go(func() { c.repeat(ctx, c.self, c.checkDomains) })
	<-stop
	cancel()
	running.Wait()
}

func (c *Checker) self() (Target, bool) {
	return Target{Node: c.c.Node, Host: "127.0.0.1", Ask: c.Answer}, true
}

func (c *Checker) repeat(ctx context.Context, choose func() (Target, bool), visits ...func(context.Context, Target)) {
	timer := time.NewTimer(c.c.Interval() / 2)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		interval := c.c.Interval()
		if interval == 0 {
			timer.Reset(checkTimeout)
			continue
		}
		timer.Reset(max(interval, intervalMin))
		if t, ok := choose(); ok {
			for _, visit := range visits {
				visit(ctx, t)
			}
		}
	}
}

func (c *Checker) ask(ctx context.Context, t Target, r request) []byte {
	r.By = c.c.Node
	text, _ := json.Marshal(r) // strings always encode
	return t.Ask(ctx, Question+string(text))
}

// check tests the listeners that a node offers. A node of a release without checks offers none.
func (c *Checker) check(ctx context.Context, t Target) {
	var listeners []Listener
	if json.Unmarshal(c.ask(ctx, t, request{Step: stepOffer}), &listeners) != nil {
		return
	}
	var running sync.WaitGroup
	for _, l := range listeners {
		running.Go(func() {
			err := c.fetch(ctx, t, l, false)
			if errors.Is(err, errNoMessage) && c.fetch(ctx, t, l, true) == nil {
				err = errors.New("small messages arrive but large ones do not; check for an MTU hole or packet loss")
			}
			if !errors.Is(err, errNotTried) && ctx.Err() == nil {
				c.ask(ctx, t, request{Step: stepReport, Addr: l.Addr, Text: describe(err)})
			}
		})
	}
	running.Wait()
}

// errNotTried is a failure that says nothing about the listener.
var errNotTried = errors.New("the check could not start")

var errNoMessage = errors.New("connected, but no message arrived")

// fetch gives the target a message, and expects it back through the listener.
func (c *Checker) fetch(ctx context.Context, t Target, l Listener, small bool) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	from, to, ok := route(ctx, t.Host, l.Addr)
	if !ok {
		return errNotTried
	}
	nonce, announced := rand.Text(), false
	d := &dialer{addr: to.String(), proxy: l.Proxy, tls: l.TLS}
	d.socket.Control = func(_, _ string, socket syscall.RawConn) error {
		source, err := bind(socket, from)
		announced = err == nil && string(c.ask(ctx, t, request{Step: stepExpect, Addr: source, Text: nonce, Small: small})) == accepted
		if !announced {
			return errNotTried
		}
		return nil
	}
	body, err := d.get(ctx)
	switch {
	case !announced:
		return errNotTried
	case err == nil && body != testMessage(nonce, small):
		return errors.New("the response is not the test message; check for address translation or another program on the port")
	case errors.Is(err, net.ErrClosed): // by ctx
		return fmt.Errorf("%w within %v; check the node's load, accept.* and tls.* knobs, and the MTU", errNoMessage, c.timeout)
	}
	return err
}

func testMessage(nonce string, small bool) string {
	if small {
		return `"` + nonce + `"`
	}
	return `"` + nonce + strings.Repeat(" ", checkBytes) + `"`
}

func (d *dialer) get(ctx context.Context) (string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+d.addr+"/connect", nil)
	if err != nil {
		return "", err
	}
	response, err := d.RoundTrip(r)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, 2*checkBytes)) // ctx closes the connection
	return string(body), err
}

func describe(err error) string {
	if err == nil {
		return ""
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return fmt.Sprintf("cannot connect (%v); check the firewall", op.Err)
	}
	return err.Error()
}
