package conn

import (
	"net/netip"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/system/rawsys"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

const (
	earlyPingMS   = 1500 // after the login; see service.Census.NeedsEarlyPings
	earlyPingsMax = 1024 // that wait on a loop
)

// CountUser counts the first user of an open connection as connected. A connection without a user counts as one user.
func (r *Records) CountUser(slot uint32, c *Conn) {
	if c.State() != StateOpen || c.Is(flagsTest|flagCounted) {
		return
	}
	name := r.node.Router.First(r.Handle(slot), c.Users)
	if push.IsTestUser(name) {
		return
	}
	anonymous := name == ""
	if anonymous {
		name = r.node.Epoch + r.Handle(slot).String()
	}
	c.Set(flagCounted)
	member := service.Member{User: service.Hash(name), Anonymous: anonymous, Transport: c.Proto(), Client: r.Client(slot).Name, Reports: r.Client(slot).Reports,
		Receipts: r.Client(slot).Receipts, Addr: r.PeerOf(c).Addr()}
	if !r.census.Enter(c.Queue.App, uint64(r.Handle(slot)), member) {
		return
	}
	if peer := c.SocketPeer(); peer.IsValid() && peer != member.Addr {
		r.census.SetProxy(c.Queue.App, uint64(r.Handle(slot)), peer)
	}
	if !anonymous { // after a live upgrade, the node must know again which names are real
		r.outcomes.Admitted(member.Addr, name)
	}
	r.unanswered.set(slot)
	if r.census.NeedsEarlyPings() {
		r.pingSoon(slot, c)
	}
}

// pingSoon pings a new WebSocket long before its first heartbeat.
func (r *Records) pingSoon(slot uint32, c *Conn) {
	if c.Proto() == push.ProtoWS && len(r.earlyPings) < earlyPingsMax {
		r.earlyPings = append(r.earlyPings, r.Handle(slot))
	}
}

// SocketPeer returns the address at the other end of the socket, which is not valid unless that is a TCP socket.
func (c *Conn) SocketPeer() netip.Addr { return rawsys.Peer(c.FD()) }

// CountPong records that a client has answered a ping.
func (r *Records) CountPong(slot uint32) {
	r.Heard(slot, &r.conns[slot])
	if r.unanswered.has(slot) {
		r.unanswered.clear(slot)
		r.census.SetAnswered(r.conns[slot].Queue.App, uint64(r.Handle(slot)))
	}
}

func (r *Records) pingEarly() {
	for len(r.earlyPings) > 0 {
		next := r.earlyPings[0]
		if c := r.At(next); c != nil && msclock.Since(r.NowMS, c.Opened()) < earlyPingMS {
			return
		}
		r.earlyPings = r.earlyPings[1:]
		r.Ping(next)
	}
}
