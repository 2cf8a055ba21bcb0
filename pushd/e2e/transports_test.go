//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// TestEveryTransport checks delivery to every kind of client behind a balancer, while one node is disturbed.
func TestEveryTransport(t *testing.T) {
	t.Parallel()
	checkTransports(t, roundRobinHAProxy, 3, 0)
}

// transportRun publishes numbered messages to receivers, in rounds that are checked separately.
type transportRun struct {
	*balancedFleet
	receivers *receivers
	targets   []target
	began     time.Time

	publishing sync.Mutex
	first      int // the number of the round's first message
	messages   []testdelivery.Message
}

// target is a sequence of messages.
type target struct {
	send    pushdapi.Send
	names   []testdelivery.Name
	reaches func(*recipient) bool
}

// tally is a cell of the table of results.
type tally struct{ received, lost, twice, gaps, offline int }

func checkTransports(t *testing.T, command balancer, each int, victims ...int) {
	f := startBalancedFleet(t, command)
	r := &transportRun{balancedFleet: f, receivers: startReceivers(t, f, each), began: time.Now()}
	r.addTargets()
	r.settle(f.nodes[0].API)
	r.awaitPresence("fleet.user.online")
	r.mu.Lock()
	clear(r.offline) // like their other events, those from the start of the clients belong to no round
	r.mu.Unlock()
	table := "received/lost/twice/gaps/offline"
	for _, e := range []struct {
		name string
		do   func(node int)
	}{{"healthy", func(int) {}}, {"upgrade", f.upgrade}, {"drain", f.drain}, {"sigterm", f.terminate}, {"kill", f.kill}} {
		row := map[receiverKind]tally{}
		for _, victim := range victims {
			r.gatherAt(f.nodes[victim])
			r.round(victim, e.do)
			r.awaitPresence("fleet.user.online")
			r.check(fmt.Sprint(e.name, " of gw-", victim), e.name == "kill", row)
		}
		table += fmt.Sprintf("\n%-8s", e.name)
		for _, kind := range receiverKinds() {
			c := row[kind]
			table += fmt.Sprintf("  %s %d/%d/%d/%d/%d", kind, c.received, c.lost, c.twice, c.gaps, c.offline)
		}
	}
	t.Log(table)
	r.receivers.stop()
	r.awaitPresence("fleet.user.offline")
}

func (r *transportRun) addTargets() {
	everyone := func(*recipient) bool { return true }
	native := func(c *recipient) bool { return c.kind != pusherJS }
	r.targets = []target{{pushdapi.Send{}, []testdelivery.Name{{}}, everyone}}
	for i, send := range []pushdapi.Send{{Group: subscribedGroup}, {Group: followedGroup}, {Group: tokenGroup}, {Group: followedGroup, Class: "stored"}} {
		to := target{send, []testdelivery.Name{testdelivery.Group(uint64(i))}, native}
		if send.Group == subscribedGroup {
			to.reaches = everyone
		}
		r.targets = append(r.targets, to)
	}
	for _, class := range []string{"normal", "stored"} {
		to := target{send: pushdapi.Send{Class: class}, reaches: func(c *recipient) bool { return !c.idle && (class == "normal" || native(c)) }}
		for i, c := range r.receivers.all {
			if to.reaches(c) {
				to.send.Users = append(to.send.Users, c.user)
				to.names = append(to.names, testdelivery.User(uint64(i)))
			}
		}
		r.targets = append(r.targets, to)
	}
}

// The checker's nodes. The balancer hides a client's node, so each client may be on the node that is disturbed.
const (
	disturbedNode = 0
	entryNode     = 1
)

// publish sends one message, and returns its number.
func (r *transportRun) publish(api *pushdapi.Client, publisher int, to target) int {
	r.publishing.Lock()
	i := len(r.messages)
	r.messages = append(r.messages, testdelivery.Message{Request: testdelivery.Request{Entries: []int{entryNode}, Sent: time.Since(r.began)},
		Publisher: publisher, To: to.names, Stored: to.send.Class == "stored"})
	r.publishing.Unlock()

	to.send.Data = []byte(strconv.Itoa(r.first + i))
	send := api.Broadcast
	if to.send.Users != nil {
		send = api.Send
	}
	result, err := send(r.t.Context(), to.send)

	r.publishing.Lock()
	defer r.publishing.Unlock()
	m := &r.messages[i]
	m.Answered = time.Since(r.began)
	switch {
	case err != nil || result.Dropped["store"] > 0 || m.Stored && result.Pending > 0:
		m.Unordered = true
	case result.Dropped["unreachable"] > 0:
		m.Outcome = testdelivery.Partial
	default:
		m.Outcome = testdelivery.Success
	}
	return r.first + i
}

// gatherAt makes sure that a node has a busy client of each kind, which the previous round has moved away.
func (r *transportRun) gatherAt(node *process) {
	var moving []*recipient
	for _, c := range r.receivers.all {
		if !c.kind.polls() && strings.HasSuffix(c.user, "-1") && len(sessions(r.t, node.API, c.user)) == 0 {
			c.link.redirect(node.client[0])
			c.link.cut()
			moving = append(moving, c)
		}
	}
	for _, c := range moving {
		eventually(r.t, c.user+" has moved", func() bool { return len(sessions(r.t, node.API, c.user)) > 0 })
		c.link.redirect(r.front)
	}
	r.settle(node.API)
	r.receivers.take()
}

// round publishes through two nodes at the same moments, while the third is disturbed.
func (r *transportRun) round(victim int, disturb func(node int)) {
	r.first += len(r.messages)
	r.messages = nil
	ctx, stop := context.WithCancel(r.t.Context())
	defer stop()
	var publishers sync.WaitGroup
	for publisher := range 2 {
		api := r.nodes[(victim+1+publisher)%3].API
		for i, to := range r.targets {
			publishers.Go(func() {
				for tick := time.Tick(time.Duration(400+70*i) * time.Millisecond); ctx.Err() == nil; <-tick {
					r.publish(api, publisher, to)
				}
			})
		}
	}
	r.awaitMessages(30)
	disturb(victim)
	r.awaitHealth()
	r.awaitMessages(60)
	stop()
	publishers.Wait()
	r.settle(r.nodes[victim].API)
}

func (r *transportRun) awaitMessages(more int) {
	count := func() int {
		r.publishing.Lock()
		defer r.publishing.Unlock()
		return len(r.messages)
	}
	want := count() + more
	eventually(r.t, "messages are published", func() bool { return count() >= want })
}

// settle publishes to all targets until every receiver has the last message of each. A client that has ended for good
// fails the test here.
func (r *transportRun) settle(api *pushdapi.Client) {
	var last []int
	var behind []string
	testwait.For(patience).Every(time.Second).Until(r.t, "all clients receive", func() bool {
		behind = nil
		for i, number := range last {
			for _, c := range r.receivers.without(func(e event) bool { return e.Event == "data" && e.Code == number }) {
				if r.targets[i].reaches(c) {
					behind = append(behind, fmt.Sprint(c.user, " lacks target ", i, "; ", r.receivers.latest(c)))
				}
			}
		}
		if last != nil && behind == nil {
			return true
		}
		last = nil
		for _, to := range r.targets {
			last = append(last, r.publish(api, 0, to))
		}
		return false
	}, func() string { return strings.Join(behind, "\n") })
}

func (r *transportRun) awaitPresence(want string) {
	for _, c := range r.receivers.all {
		eventually(r.t, c.user+" has the event "+want, func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return c.kind == pusherJS || r.online[c.user].Type == want
		})
	}
}

// check applies the delivery checker to a round. Unless a node has crashed, an exact client must not notice anything.
func (r *transportRun) check(round string, crashed bool, row map[receiverKind]tally) {
	h := testdelivery.History{Nodes: 3, Messages: r.messages, GapMax: patience,
		Failures: []testdelivery.Failure{{Node: disturbedNode, To: time.Since(r.began), Long: true}}}
	if crashed {
		h.Takeovers = []testdelivery.Takeover{{To: testdelivery.Never}}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, c := range r.receivers.take() {
		client := r.historyOf(i, &c)
		h.Clients = append(h.Clients, client)
		got := r.count(&client)
		got.offline = r.offline[c.user]
		if c.kind.exact() && !crashed && got != (tally{received: got.received}) {
			others := slices.DeleteFunc(c.events, func(e timedEvent) bool { return e.Event == "data" })
			r.t.Errorf("%s: %s has %+v, after the events %v", round, c.user, got, others)
		}
		if c.idle && !crashed && r.acks[c.user] > 0 {
			r.t.Errorf("%s: %s has no stored messages, but %d ack events", round, c.user, r.acks[c.user])
		}
		sum := row[c.kind]
		row[c.kind] = tally{sum.received + got.received, sum.lost + got.lost, sum.twice + got.twice, sum.gaps + got.gaps, sum.offline + got.offline}
	}
	clear(r.offline)
	for _, problem := range h.Check().Problems {
		r.t.Errorf("%s: %s", round, problem)
	}
}

func (r *transportRun) historyOf(number int, c *recipient) testdelivery.Client {
	client := testdelivery.Client{Names: []testdelivery.Name{testdelivery.User(uint64(number))}, Connections: []testdelivery.Connection{{To: testdelivery.Never}}}
	for _, to := range r.targets {
		if to.send.Group != "" && to.reaches(c) {
			client.Names = append(client.Names, to.names...)
		}
	}
	for _, e := range c.events {
		conn, at := &client.Connections[len(client.Connections)-1], e.at.Sub(r.began)
		switch {
		case e.Event == "open", e.Event == "signed-in", e.Event == "gap" && c.kind.polls(): // each poll is a connection
			conn.To = at
			client.Connections = append(client.Connections, testdelivery.Connection{From: at, To: testdelivery.Never, Resumed: c.kind != pusherJS})
			conn = &client.Connections[len(client.Connections)-1]
		case e.Event == "data" && e.Code < r.first:
			r.t.Errorf("%s got message %d of an earlier round", c.user, e.Code)
		case e.Event == "data":
			conn.Frames = append(conn.Frames, testdelivery.Frame{At: at, Message: e.Code - r.first})
		}
		if e.Event == "gap" {
			conn.Frames = append(conn.Frames, testdelivery.Frame{At: at, Gap: true})
		}
	}
	return client
}

func (r *transportRun) count(client *testdelivery.Client) (got tally) {
	arrivals := map[int]int{}
	for _, conn := range client.Connections {
		for _, f := range conn.Frames {
			if f.Gap {
				got.gaps++
			} else {
				arrivals[f.Message]++
			}
		}
	}
	isAddressed := func(name testdelivery.Name) bool {
		return name == testdelivery.Name{} || slices.Contains(client.Names, name)
	}
	for number, m := range r.messages {
		switch {
		case arrivals[number] > 0:
			got.received++
			got.twice += arrivals[number] - 1
		case m.Outcome != testdelivery.Unknown && slices.ContainsFunc(m.To, isAddressed):
			got.lost++
		}
	}
	return got
}
