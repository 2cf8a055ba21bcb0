package handshake

import (
	"net/netip"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// AcceptCheck is Accept for a node that checks the listener. Limits, address lists and proxy_trusted do not
// apply, because the connection can only receive its test message.
func (h *Handshakes) AcceptCheck(fd int, peer netip.AddrPort, from *reactor.Listener, message string) (uint64, bool) {
	h.conns.UpdateClock()
	state := conn.StateHandshake
	if from.Proxy {
		state = conn.StateProxy
	}
	slot, ok := h.conns.OpenCheck(fd, peer, state, message)
	if !ok {
		h.loop.CloseFD(fd)
		return 0, false
	}
	if from.TLS {
		h.conns.TLSConns.StartUncounted(slot, fd)
	}
	h.heartbeat.Seen(slot)
	h.conns.Due(slot, conn.DueHandshake, h.node.Knobs.HandshakeTimeout.Get())
	return h.conns.EventData(slot), true
}

func (h *Handshakes) answerCheck(slot uint32, r *wire.Request) {
	h.out.Control(slot, h.conns.Conn(slot), wire.AppendJSON(h.conns.Scratch(), r, []byte(h.conns.CheckMessage(slot))))
	h.out.End(slot, output.Answered, push.CloseClient, "")
}
