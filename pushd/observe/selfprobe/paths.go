package selfprobe

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	// pathNames is the number of names under which a node receives test messages. They have different owners, and
	// stay subscribed, because a subscription that waits for a failed owner would cause gaps for real users.
	pathNames   = 3
	arrivalsMax = 32
	arrivalWait = 750 * time.Millisecond // less than a node waits for an answer
	storeEvery  = 12                     // checks, because each stored message costs a write on all replicas
)

// Paths is what a Checker needs to send test messages to other nodes.
type Paths struct {
	// Peers returns the nodes that this node reaches.
	Peers func() []Target
	// Send is broker.Broker.SendTest.
	Send func(ctx context.Context, user string, data []byte, stored bool) bool
	// Subscribe makes the messages to a user reach this node, and reports whether that was confirmed in time.
	Subscribe func(ctx context.Context, user string, stored bool) bool
	// API returns the address of this node's API listener, which is not valid without one.
	API func() netip.AddrPort
	// Report counts the result of a test. reason is empty for a success.
	Report func(path, reason, detail string)
}

// pathOffer is the response to stepPath.
type pathOffer struct {
	User string
	API  netip.AddrPort
}

// pathState belongs to the goroutine of checkPaths.
type pathState struct {
	round       int
	stored      uint64 // the node's count of stored messages after the last test of the store
	storeFailed bool
}

// checkPaths tests the paths to another node each time. A node without peers tests only its store.
func (c *Checker) checkPaths(ctx context.Context, self Target) {
	p, t := &c.paths, self
	p.round++
	if len(c.listeners()) == 0 {
		return
	}
	if peers := c.c.Paths.Peers(); len(peers) > 0 {
		t = peers[p.round%len(peers)]
		c.testPath(ctx, t, p.round/len(peers)%pathNames, pushdapi.TestRoute)
	}
	// The store is tested only while it is in use, so that an empty store stays empty and an idle disk idle.
	s := c.c.Stats()
	if s != nil && s.Inbox != nil && s.Inbox.Ready && (p.storeFailed || p.round%storeEvery == 0 && s.Inbox.Stored > p.stored) {
		result := c.testPath(ctx, t, 0, pushdapi.TestStore)
		p.storeFailed = result == pathFailed
		if result != pathUntested {
			p.stored = s.Inbox.Stored + 1
		}
	}
}

type pathResult int

const (
	pathUntested pathResult = iota
	pathPassed
	pathFailed
)

// testPath sends one test message to a node. A node that is not ready, or that is of a release without these tests,
// gives no result.
func (c *Checker) testPath(ctx context.Context, t Target, name int, path string) pathResult {
	stored, nonce := path == pushdapi.TestStore, rand.Text()
	var offer pathOffer
	if json.Unmarshal(c.ask(ctx, t, request{Step: stepPath, Name: name, Stored: stored}), &offer) != nil || offer.User == "" {
		return pathUntested
	}
	if !stored && offer.API.IsValid() {
		defer c.testAPI(ctx, t, offer.API)
	}
	if !c.c.Paths.Send(ctx, offer.User, []byte(strconv.Quote(nonce)), stored) {
		return pathUntested
	}
	for end := time.Now().Add(c.timeout); time.Now().Before(end); {
		switch string(c.ask(ctx, t, request{Step: stepArrived, Text: nonce})) {
		case accepted:
			c.c.Paths.Report(path, "", "")
			return pathPassed
		case notArrived:
		default:
			return pathUntested
		}
	}
	c.c.Paths.Report(path, "missing", fmt.Sprintf("a test message from %s did not reach %s within %v", c.c.Node, t.Node, c.timeout))
	return pathFailed
}

// testAPI tells a back end that has nothing to send from one that cannot connect.
func (c *Checker) testAPI(ctx context.Context, t Target, listener netip.AddrPort) {
	_, to, ok := route(ctx, t.Host, listener)
	if !ok || t.Host == "" {
		return
	}
	socket, err := (&net.Dialer{Timeout: c.timeout}).DialContext(ctx, "tcp", to.String())
	switch {
	case err == nil:
		socket.Close()
		c.c.Paths.Report(pushdapi.TestAPI, "", "")
	case ctx.Err() == nil:
		c.c.Paths.Report(pushdapi.TestAPI, "connect", fmt.Sprintf("%s cannot connect to the server API of %s (%v)", c.c.Node, t.Node, err))
	}
}

// offerPath answers stepPath.
func (c *Checker) offerPath(ctx context.Context, r request) []byte {
	if r.Name < 0 || r.Name >= pathNames {
		return []byte("null")
	}
	user := fmt.Sprintf("%s%d-%.200s", push.PathUser, r.Name, c.c.Node)
	if !c.c.Paths.Subscribe(ctx, user, r.Stored) { // which the check of the owners reports
		return []byte("null")
	}
	text, _ := json.Marshal(pathOffer{User: user, API: c.c.Paths.API()}) // these types always encode
	return text
}

// Arrived takes the text of a test message that has reached this node. It does not wait.
func (c *Checker) Arrived(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.arrivals = append(c.arrivals[max(0, len(c.arrivals)+1-arrivalsMax):], text)
	close(c.arrived)
	c.arrived = make(chan struct{})
}

// awaitArrival answers stepArrived.
func (c *Checker) awaitArrival(ctx context.Context, nonce string) []byte {
	ctx, cancel := context.WithTimeout(ctx, arrivalWait)
	defer cancel()
	for {
		c.mu.Lock()
		found, next := slices.ContainsFunc(c.arrivals, func(text string) bool { return strings.Contains(text, nonce) }), c.arrived
		c.mu.Unlock()
		if found {
			return []byte(accepted)
		}
		select {
		case <-next:
		case <-ctx.Done():
			return []byte(notArrived)
		}
	}
}
