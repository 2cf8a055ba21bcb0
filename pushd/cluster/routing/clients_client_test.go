package routing_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// client keeps its positions as the client libraries do.
type client struct {
	user       string
	member     string // a group of its token
	subscribed string // a group that it resumes from a position
	followed   string // a group that its user follows

	positions map[string]string // of broadcasts and assigned groups; nil if the client does not send ?gpos=
	stale     map[string]bool   // like outdated, for positions

	pos, groupPos string
	outdated      bool        // a later message or gap than groupPos had no position
	staleSum      bool        // the same for the sum in pos, during this connection
	current       *connection // nil while it is offline
	history       []*testdelivery.Connection
}

// connection is a client's end of a stream of JSON lines.
type connection struct {
	client  *client
	gateway *gateway
	fd      int
	handle  uint64 // for the node's loop
	input   []byte
	record  testdelivery.Connection
	greeted bool
}

func (cl *client) connect(g *gateway) {
	request := fmt.Sprintf("GET /connect?resume=1&user=%s&last=%s", cl.user, cl.pos)
	if cl.member != "" {
		request += "&group=" + cl.member
	}
	if cl.subscribed != "" {
		request += "&subscribe=" + cl.subscribed + "@" + cl.groupPos
	}
	var unpositioned []testdelivery.Name
	for _, group := range slices.Sorted(maps.Keys(cl.positions)) {
		request += "&gpos=" + group + "@" + cl.positions[group]
		if cl.positions[group] == "" || cl.stale[group] {
			unpositioned = append(unpositioned, recordName(true, group))
		}
	}
	if position, _ := wire.ParsePos(cl.pos); cl.positions == nil && (wire.SumOf(position.Epoch) == 0 || cl.staleSum) {
		unpositioned = cl.assigned()
	}
	fds := must(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0))
	must(unix.Write(fds[0], []byte(request+" HTTP/1.1\r\nHost: simulated\r\n\r\n")))
	c := &connection{client: cl, gateway: g, fd: fds[0]}
	c.record = testdelivery.Connection{Node: g.process.Index(), To: testdelivery.Never, Resumed: cl.pos != "", Unpositioned: unpositioned}
	if cl.subscribed != "" && (cl.groupPos == "" || cl.outdated) {
		c.record.Unpositioned = append(unpositioned, recordName(true, cl.subscribed))
	}
	c.record.Shared, g.users[cl.user] = g.users[cl.user], true
	cl.current = c
	g.connections = append(g.connections, c)
	g.process.Do(func() { g.accept(c, fds[1]) })
}

// leave makes the client lose all further frames. Its node notices that after a delay.
func (c *connection) leave(unnoticed time.Duration) {
	if c.client.current == c {
		c.end()
		c.gateway.after(unnoticed, func() { c.gateway.hangUp(c) })
	}
}

func (c *connection) end() {
	if c.client.current != c {
		return
	}
	c.client.current = nil
	c.record.To = c.gateway.w.Now()
}

func (w *workload) closeSocket(c *connection) {
	g := c.gateway
	g.connections = slices.DeleteFunc(g.connections, func(other *connection) bool { return other == c })
	_ = unix.Close(c.fd)
}

func (c *connection) read() {
	buffer := c.gateway.w.buffer[:]
	n, _ := unix.Read(c.fd, buffer)
	if n == 0 {
		c.leave(0)
	}
	if n <= 0 || c.client.current != c {
		return
	}
	c.input = append(c.input, buffer[:n]...)
	for {
		line, rest, complete := bytes.Cut(c.input, []byte("\n"))
		if !complete {
			return
		}
		c.input = rest
		if bytes.HasPrefix(line, []byte("{")) { // other lines belong to HTTP
			c.take(line)
		}
	}
}

func (c *connection) take(line []byte) {
	cl, w := c.client, c.gateway.w
	var frame struct {
		Type, Pos, Gpos, Group, User string
		Data                         int
	}
	if err := json.Unmarshal(line, &frame); err != nil {
		w.Problem("invalid frame: %s", line)
		return
	}
	w.trace("%s on node %d: %s", cl.user, c.gateway.process.Index(), line)
	if frame.Pos != "" {
		cl.pos = frame.Pos
	}
	if frame.Group == cl.subscribed && frame.Group != "" && (frame.Gpos != "" || frame.Type == "gap") {
		cl.groupPos = frame.Gpos
	}
	if frame.Group == cl.subscribed && frame.Group != "" || frame.Type == "gap" {
		cl.outdated = frame.Gpos == ""
	}
	for group := range cl.positions {
		if group == frame.Group && (frame.Gpos != "" || frame.Type == "position") {
			cl.positions[group] = frame.Gpos
		}
		if group == frame.Group && frame.User == "" && (frame.Type == "" || frame.Type == "position") || frame.Type == "gap" {
			cl.stale[group] = frame.Gpos == "" || frame.Type == "gap"
		}
	}
	if frame.Type == "hello" || frame.Type == "gap" {
		cl.staleSum = frame.Type == "gap"
	}
	event := testdelivery.Frame{At: w.Now(), Message: frame.Data, Gap: frame.Type == "gap"}
	switch frame.Type {
	case "hello":
		c.record.From, c.greeted = w.Now(), true
		w.Reach("client moved", len(cl.history) > 0 && cl.history[len(cl.history)-1].Node != c.record.Node)
		cl.history = append(cl.history, &c.record)
	case "gap", "":
		w.Reach("client gap", event.Gap)
		if event.Gap && frame.Group != "" {
			event.Name = recordName(true, frame.Group)
		}
		c.record.Frames = append(c.record.Frames, event)
	case "error":
		w.Problem("error frame: %s", line)
	}
}

func recordName(group bool, name string) testdelivery.Name {
	return routing.SimNames(partition.NameOf(group, []byte(name)))[0]
}

// assigned returns the names that a client resumes with ?gpos=, or else with the sum in its position.
func (cl *client) assigned() []testdelivery.Name {
	return []testdelivery.Name{recordName(true, ""), recordName(true, cl.member+cl.followed)}
}

func (cl *client) record() testdelivery.Client {
	r := testdelivery.Client{Names: []testdelivery.Name{recordName(false, cl.user)}, Replayed: []testdelivery.Name{recordName(false, cl.user)}}
	for _, group := range []string{cl.member, cl.subscribed, cl.followed} {
		if group != "" {
			r.Names = append(r.Names, recordName(true, group))
		}
	}
	if cl.subscribed != "" {
		r.Replayed = append(r.Replayed, recordName(true, cl.subscribed))
	}
	r.Replayed = append(r.Replayed, cl.assigned()...)
	for _, c := range cl.history {
		r.Connections = append(r.Connections, *c)
	}
	return r
}
