//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gobwas/ws/wsutil"
)

// resident is a client that stays with one node, and reconnects to it after every failure.
type resident struct {
	leave func()

	mu   sync.Mutex
	conn *socket // nil until hello
	view residentView
}

// residentView is what a resident has received.
type residentView struct {
	members   map[string]bool   // on this connection, as the members, join and leave frames have it
	positions map[string]string // of the messages, by event name
	confirmed bool              // a command has had the response ok
}

// reside connects a resident, which runs until ctx ends or it leaves. It gives a connection up after a silence.
func (f *fleet) reside(ctx context.Context, node int, c claims, query string, silence time.Duration) *resident {
	ctx, cancel := context.WithCancel(ctx)
	r := &resident{leave: cancel, view: residentView{positions: map[string]string{}}}
	query = "ping=text&token=" + f.sign(c) + query
	go func() { // ends with ctx
		for ; ctx.Err() == nil; <-time.After(200 * time.Millisecond) {
			if conn, err := dialSocketWithin(f.nodes[node].addr, query, askMax); err == nil {
				r.serve(ctx, conn, silence)
			}
		}
	}()
	return r
}

func (r *resident) serve(ctx context.Context, conn *socket, silence time.Duration) {
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	for {
		_ = conn.SetReadDeadline(time.Now().Add(silence))
		text, err := conn.read()
		if err != nil {
			break
		}
		r.apply(conn, text)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conn = nil
	clear(r.view.members)
}

func (r *resident) apply(conn *socket, text []byte) {
	var f struct {
		Type, User, Pos, Event string
		Members                []struct{ User string }
	}
	_ = json.Unmarshal(text, &f) // the crowd checks the syntax of frames
	r.mu.Lock()
	defer r.mu.Unlock()
	switch f.Type {
	case "hello":
		r.conn = conn
		r.view.members = map[string]bool{}
	case "members":
		clear(r.view.members)
		for _, m := range f.Members {
			r.view.members[m.User] = true
		}
	case "join":
		r.view.members[f.User] = true
	case "leave":
		delete(r.view.members, f.User)
	case "ok":
		r.view.confirmed = true
	case "":
		if f.Event != "" { // not one of the crowd's broadcasts
			r.view.positions[f.Event] = f.Pos
		}
	}
}

func (r *resident) look() residentView {
	r.mu.Lock()
	defer r.mu.Unlock()
	return residentView{maps.Clone(r.view.members), maps.Clone(r.view.positions), r.view.confirmed}
}

func (r *resident) memberList() string {
	return strings.Join(slices.Sorted(maps.Keys(r.look().members)), " ")
}

// ack acknowledges the message with an event name, and reports whether the node has confirmed that.
func (r *resident) ack(event string) bool {
	r.mu.Lock()
	conn, pos := r.conn, r.view.positions[event]
	r.mu.Unlock()
	if conn == nil {
		return false
	}
	var frame strings.Builder // one write, because the reader writes pongs
	_ = wsutil.WriteClientText(&frame, []byte(`{"type":"ack","ref":1,"pos":"`+pos+`"}`))
	_, err := conn.Write([]byte(frame.String()))
	for end := time.Now().Add(askMax); err == nil && !r.look().confirmed && time.Now().Before(end); {
		<-time.After(20 * time.Millisecond)
	}
	return r.look().confirmed
}
