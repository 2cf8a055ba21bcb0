package sessiontest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// FollowsStore is an inbox whose users all follow the same groups.
type FollowsStore struct {
	StoreNode
	Groups []string
}

func (f FollowsStore) Keeps() bool { return true }

func (f FollowsStore) Ack(string, uint64) {}

func (f FollowsStore) Last() uint64 { return 7 }

func (f FollowsStore) Follows(string) []string { return f.Groups }

func (f FollowsStore) Read(q store.Ask) bool {
	go q.Got(&store.Batch{Upto: 7})
	return true
}

func (FollowsStore) FollowsKnown(string) bool { return true }

func (FollowsStore) Alone() bool { return false }

func (FollowsStore) Began() uint64 { return 1 }

// StoreNode is the part of Inbox for a node that reads the whole store.
type StoreNode struct{}

func (StoreNode) ConfirmAck(_ string, _ uint64, done func(error)) { done(nil) }

func (StoreNode) Admit(store.Admission) bool { return true }

func (StoreNode) TicketKeys() []string { return []string{"key"} }

func (StoreNode) Paused() bool { return false }

func (StoreNode) Prepares() bool { return false }

func (StoreNode) Prepare(_, _ []string, _ func()) bool { return false }

// Tokens verifies tokens that are a user's name. "boss" may log in anybody,
// "ann" may log in bob as well, "crowd" is in 256 groups; "late" has expired
// and "brief-…" lasts until the time after the dash. "binds-…" may join the groups
// after the dash, or none. The keys of "new-…" come after so many ms, and those of
// "lost" never.
type Tokens struct{}

func (Tokens) Verify(token string, waited time.Duration) (auth.Identity, error) {
	id := auth.Identity{Users: []string{token}}
	switch {
	case token == "":
		return id, &auth.Error{Code: auth.CodeMalformed, Message: "no token: send one"}
	case token == "late":
		return id, &auth.Error{Code: auth.CodeExpired, Message: "the token has expired: fetch a new one"}
	case strings.HasPrefix(token, "refused-"):
		code, message, _ := strings.Cut(strings.TrimPrefix(token, "refused-"), "-")
		return id, &auth.Error{Code: auth.Code(code), Message: message}
	case token == "boss":
		id.AnyLogin = true
	case token == "ann":
		id.Logins = []string{"bob"}
	case token == "crowd":
		for i := range 256 {
			id.Groups = append(id.Groups, fmt.Sprintf("%s-%d", strings.Repeat("g", 200), i))
		}
	case strings.HasPrefix(token, "binds-"):
		id.Users, id.Binds = []string{"u"}, strings.Fields(strings.TrimPrefix(token, "binds-"))
	case token == "lost", strings.HasPrefix(token, "new-"):
		if ms, err := strconv.Atoi(strings.TrimPrefix(token, "new-")); err != nil || waited < time.Duration(ms)*time.Millisecond {
			return id, &auth.Error{Code: auth.CodeKeys, Message: "keys are being fetched: try again"}
		}
	case strings.HasPrefix(token, "brief-"):
		at, err := time.Parse(time.RFC3339Nano, strings.TrimPrefix(token, "brief-"))
		if err != nil {
			return id, err
		}
		id.Users, id.Expires = []string{"brief"}, at
	}
	return id, nil
}

// Ask sends a command and expects the answer's type and code.
func (c *Client) Ask(command, typ, code string) Frame {
	c.T.Helper()
	c.Say(command)
	f := c.Read()
	if f.Str("type") != typ || f.Str("code") != code {
		c.T.Fatalf("%s answered %v, want %s %s", command, f, typ, code)
	}
	return f
}

// LateStore is a store that ends at 200 and that the node reaches when open is set. Every user
// follows the group news, which has a message at 150 that another device has acknowledged.
type LateStore struct {
	StoreNode
	Mu   sync.Mutex
	Open bool
	Acks map[string]uint64
}

func (l *LateStore) IsOpen() bool {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return l.Open
}

func (l *LateStore) Keeps() bool { return l.IsOpen() }

func (l *LateStore) FollowsKnown(string) bool { return l.IsOpen() }

func (l *LateStore) Alone() bool { return false }

func (l *LateStore) Began() uint64 { return l.Last() }

func (l *LateStore) Last() uint64 {
	if l.IsOpen() {
		return 200
	}
	return 0
}

func (l *LateStore) Follows(string) []string {
	if l.IsOpen() {
		return []string{"news"}
	}
	return nil
}

func (l *LateStore) Ack(user string, seq uint64) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.Acks[user] = seq
}

func (l *LateStore) Read(q store.Ask) bool {
	if !l.IsOpen() {
		return false
	}
	got := &store.Batch{From: q.After, Upto: 200}
	switch {
	case q.Floor:
		got.From = 200
	case q.After > 200:
		got = &store.Batch{Rewound: true, From: 200}
	case len(q.All) > 0 && q.After < 150:
		got.Messages = []store.Message{{Seq: 150, Data: []byte(`"data":"news"}`)}}
	}
	go q.Got(got)
	return true
}

func PositionOf(user string, seq uint64) string {
	return string(wire.Pos{Epoch: "test1", Stored: seq, Groups: seq, Owner: wire.OwnerOf(store.Hash([]byte(user)))}.Append(nil))
}

// GatewayStore knows a name only after the test has confirmed it. Every user follows one group.
type GatewayStore struct {
	FollowsStore
	Requests chan func() // each confirms the names of one call of Prepare

	mu    sync.Mutex
	known map[string]bool
}

func (g *GatewayStore) Prepares() bool { return true }

func (g *GatewayStore) FollowsKnown(user string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return user == "" || g.known[user]
}

func (g *GatewayStore) Follows(user string) []string {
	if g.FollowsKnown(user) {
		return []string{"followed"}
	}
	return nil
}

func (g *GatewayStore) Prepare(users, groups []string, ready func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	names := slices.Concat(users, groups)
	if !slices.ContainsFunc(names, func(name string) bool { return !g.known[name] }) {
		return false
	}
	g.Requests <- func() {
		g.mu.Lock()
		for _, name := range names {
			g.known[name] = true
		}
		g.mu.Unlock()
		ready()
	}
	return true
}

func GatewayRig(t *testing.T, known ...string) (*Rig, *GatewayStore) {
	in := &GatewayStore{Requests: make(chan func(), 8), known: map[string]bool{"followed": true}}
	for _, name := range known {
		in.known[name] = true
	}
	return StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = in }), in
}

// silentPeers are nodes that never answer a query about their logs.
type silentPeers struct{ recent.Peers }

func (silentPeers) Changed(recent.Name)                {}
func (silentPeers) Offer(recent.Name, recent.Position) {}
func (silentPeers) TrustsHeld() bool                   { return true }

func (silentPeers) AskLogs(recent.Name, string, []byte, func(), func([][]byte, bool, time.Duration)) bool {
	return true
}

// AddSilentPeers puts the node into a fleet in which no search for a position ends.
func (r *Rig) AddSilentPeers() {
	r.Node.Router.Logs.SetPeers(silentPeers{})
	r.Node.Router.Logs.SetInFleet(true)
}

// emptyPeers have no logs. They say so once answer is closed.
type emptyPeers struct {
	silentPeers
	answer chan struct{}
}

func (p emptyPeers) AskLogs(_ recent.Name, _ string, _ []byte, cut func(), done func([][]byte, bool, time.Duration)) bool {
	go func() {
		<-p.answer
		cut()
		done(nil, true, time.Hour)
	}()
	return true
}

// AddEmptyPeers puts the node into a fleet in which no other node has a log.
func (r *Rig) AddEmptyPeers() { r.AddSlowPeers()() }

// AddSlowPeers is like AddEmptyPeers, but no search ends before the test calls answer.
func (r *Rig) AddSlowPeers() (answer func()) {
	peers := emptyPeers{answer: make(chan struct{})}
	r.Node.Router.Logs.SetPeers(peers)
	r.Node.Router.Logs.SetInFleet(true)
	return func() { close(peers.answer) }
}
