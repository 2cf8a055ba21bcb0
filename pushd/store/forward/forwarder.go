package forward

import (
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/internal/system/codec"
)

// Source is the node on which a Forwarder runs. Its methods must not wait or call the Forwarder.
type Source interface {
	// Position is how far the node has read. Everything up to it has been passed to the Forwarder.
	// ready is false until Follows is complete.
	Position() (at Position, ready bool)
	Follows(user string) []string
	Activity(group Key) Activity
	// Send copies a frame and sends it to a session's address. It may lose the frame.
	Send(address string, frame []byte) error
}

const (
	windowBytes    = 16 << 20 // sent to a gateway and not acknowledged; beyond it the session ends
	abandonedTicks = 8        // without a request, after which a session ends
	sweepSlice     = 4096     // keys that a sweep checks while it holds the lock
)

// Forwarder sends gateways the messages and records for the names that they have registered.
// Its methods may be called from any goroutine.
type Forwarder struct {
	source Source

	mu        sync.Mutex
	at        Position // of the newest message and record that were passed in
	byAddress map[string]*gateway
	byID      map[uint32]*gateway
	lastID    uint32
	first     map[Key]uint32   // a gateway that has registered the key
	others    map[Key][]uint32 // the further ones, if any
	entries   int              // in first and others
	stale     int              // entries of sessions that have ended
	serial    uint64           // counts messages and records
	items     []byte
	frame     []byte
}

// gateway is the forwarder's side of a session.
type gateway struct {
	id            uint32
	node, address string
	loaded        bool
	entries       int
	silent        int    // ticks
	requests      uint64 // applied
	frames        uint64 // sent
	sent, taken   uint64 // bytes
	serial        uint64 // of the last message or record that was sent
}

// NewForwarder returns a forwarder without sessions.
func NewForwarder(s Source) *Forwarder {
	return &Forwarder{source: s, byAddress: map[string]*gateway{}, byID: map[uint32]*gateway{}, first: map[Key]uint32{}, others: map[Key][]uint32{}}
}

// Message forwards a stored message. Messages must be passed in the order of the store.
func (f *Forwarder) Message(seq uint64, m *Message) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.at.Messages = seq; len(f.byID) == 0 {
		return
	}
	if k := KeyOf(m.Group, m.To); f.first[k] != 0 {
		f.items = m.append(f.items[:0])
		f.fanOut(k)
	}
}

// Record forwards a change of a user's follows. Records must be passed in the order of the store.
func (f *Forwarder) Record(seq uint64, r *Record) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.at.Follows = seq
	if k := KeyOf(false, []byte(r.User)); f.first[k] != 0 {
		f.items = r.append(f.items[:0])
		f.fanOut(k)
	}
}

func (f *Forwarder) fanOut(k Key) {
	f.serial++
	f.each(k, func(g *gateway) {
		if g.serial != f.serial { // a gateway registers a key once for each name that has it
			g.serial = f.serial
			f.send(g, f.items)
		}
	})
}

func (f *Forwarder) each(k Key, do func(*gateway)) {
	if g := f.byID[f.first[k]]; g != nil {
		do(g)
	}
	for _, id := range f.others[k] {
		if g := f.byID[id]; g != nil {
			do(g)
		}
	}
}

func (f *Forwarder) send(g *gateway, items []byte) {
	at, ready := f.source.Position()
	g.frames++
	f.frame = codec.AppendUints(f.frame[:0], version, g.frames, g.requests, max(at.Messages, f.at.Messages), uint64(at.StoredAt), max(at.Follows, f.at.Follows))
	f.frame = append(f.frame, items...)
	if g.sent += uint64(len(f.frame)); !ready || g.sent-g.taken > windowBytes || f.source.Send(g.address, f.frame) != nil {
		f.drop(g)
	}
}

// drop ends a session. Its keys stay until the next sweep.
func (f *Forwarder) drop(g *gateway) {
	if f.byID[g.id] == nil {
		return
	}
	delete(f.byID, g.id)
	delete(f.byAddress, g.address)
	f.stale += g.entries
	f.refuse(g.address)
}

func (f *Forwarder) refuse(address string) {
	_ = f.source.Send(address, []byte{version}) // or the gateway notices the silence
}

// Request applies a request of the session with that address, and confirms it.
func (f *Forwarder) Request(address string, request []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	d := newDecoder(request)
	number, taken := d.Uint(), d.Uint()
	g := f.byAddress[address]
	if g == nil && number == 1 && d.Uint() == opOpen {
		f.lastID++
		g = &gateway{id: f.lastID, node: d.Text(), address: address}
		f.byAddress[address], f.byID[g.id] = g, g
	}
	switch {
	case g == nil:
		f.refuse(address)
	case number != g.requests+1 || taken > g.sent || !f.apply(g, d):
		f.drop(g)
	default:
		g.requests, g.taken, g.silent = number, taken, 0
		f.send(g, f.items)
	}
}

// apply leaves the last part of the response in f.items. It is false if the session is over.
func (f *Forwarder) apply(g *gateway, d *codec.Reader) bool {
	for f.items = f.items[:0]; d.More(); {
		before := len(f.items)
		switch d.Uint() {
		case opAdd:
			k := Key(d.Fixed64())
			if f.add(k, g); k&groupBit != 0 {
				f.items = f.source.Activity(k).append(f.items)
			}
		case opRemove:
			f.remove(Key(d.Fixed64()), g)
		case opLookup:
			r := Record{User: d.Text()}
			r.Groups = f.source.Follows(r.User)
			f.items = r.append(f.items)
		case opLoaded:
			g.loaded = true
		default:
			return false
		}
		if before > 0 && len(f.items) > chunkBytes {
			if f.send(g, f.items[:before]); f.byID[g.id] == nil {
				return false
			}
			f.items = slices.Delete(f.items, 0, before)
		}
	}
	return !d.Failed()
}

func (f *Forwarder) add(k Key, g *gateway) {
	if f.first[k] == 0 {
		f.first[k] = g.id
	} else {
		f.others[k] = append(f.others[k], g.id)
	}
	f.entries++
	g.entries++
}

func (f *Forwarder) remove(k Key, g *gateway) {
	if f.unlink(k, g.id) {
		g.entries--
	}
}

// unlink removes one registration of a key, and reports whether there was one.
func (f *Forwarder) unlink(k Key, id uint32) bool {
	others := f.others[k]
	last := len(others) - 1
	switch at := slices.Index(others, id); {
	case at >= 0:
		others[at] = others[last]
	case f.first[k] != id:
		return false
	case last < 0:
		delete(f.first, k)
	default:
		f.first[k] = others[last]
	}
	if last > 0 {
		f.others[k] = others[:last]
	} else {
		delete(f.others, k)
	}
	f.entries--
	return true
}

// Reset ends all sessions, because the node goes back in the store or stops reading it.
func (f *Forwarder) Reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range f.byID {
		f.drop(g)
	}
	f.at = Position{}
}

// Tick ends abandoned sessions and frees their keys. Call it once a second, from one goroutine.
func (f *Forwarder) Tick() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range f.byID {
		if g.silent++; g.silent > abandonedTicks {
			f.drop(g)
		}
	}
	if f.stale == 0 || f.stale < f.entries/4 {
		return
	}
	checked := 0
	var ids []uint32
	for k, first := range f.first {
		ids = append(append(ids[:0], first), f.others[k]...)
		for _, id := range ids {
			if f.byID[id] == nil && f.unlink(k, id) {
				f.stale--
			}
		}
		if checked++; checked%sweepSlice == 0 {
			f.mu.Unlock()
			f.mu.Lock()
		}
	}
}

// Gateways returns the node names of the gateways that have registered all their names, and of
// those among them that have registered a user.
func (f *Forwarder) Gateways(user string) (all, withUser []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range f.byID {
		if g.loaded {
			all = append(all, g.node)
		}
	}
	f.each(KeyOf(false, []byte(user)), func(g *gateway) {
		if g.loaded {
			withUser = append(withUser, g.node)
		}
	})
	return all, withUser
}
