package conn

import (
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Client is what a client has said about itself.
type Client struct {
	Name     string // with the version
	Network  push.Network
	Reports  bool // it reports its failures
	Receipts bool // it says when its application has handled messages
}

//handover:checked
type clientRef struct {
	id uint16 `handover:"via Client"` // an index of clients.entries, plus 1; 0 is the zero Client
}

// clientsMax limits the different clients of a loop's open connections. Further ones get the name "(other)".
const clientsMax = 4096

// clients stores each different Client once, so that a connection needs only 2 bytes.
type clients struct {
	of      []clientRef // by slot
	entries []clientEntry
	ids     map[Client]uint16
	free    []uint16
}

type clientEntry struct {
	Client
	conns uint32
}

// Client returns the value of SetClient.
func (r *Records) Client(slot uint32) Client {
	id := r.clients.of[slot].id
	if id == 0 {
		return Client{}
	}
	return r.clients.entries[id-1].Client
}

// SetClient labels a connection until it closes.
func (r *Records) SetClient(slot uint32, c Client) {
	t := &r.clients
	id := t.acquire(c)
	t.release(t.of[slot].id)
	t.of[slot].id = id
}

func (t *clients) acquire(c Client) uint16 {
	if c == (Client{}) {
		return 0
	}
	if len(t.ids) >= clientsMax && t.ids[c] == 0 {
		c.Name = "(other)"
	}
	id := t.ids[c]
	if id == 0 {
		if len(t.free) == 0 {
			t.entries = append(t.entries, clientEntry{})
			t.free = append(t.free, uint16(len(t.entries)))
		}
		id = t.free[len(t.free)-1]
		t.free = t.free[:len(t.free)-1]
		c.Name = strings.Clone(c.Name) // do not keep the whole request
		t.entries[id-1].Client = c
		t.ids[c] = id
	}
	t.entries[id-1].conns++
	return id
}

func (t *clients) release(id uint16) {
	if id == 0 {
		return
	}
	e := &t.entries[id-1]
	e.conns--
	if e.conns == 0 {
		delete(t.ids, e.Client)
		t.free = append(t.free, id)
	}
}
