package node

import (
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/upgrade"
)

// NewSuccessor is New for a process that takes over from the process at the other end of links. An error is also
// reported to that process.
func NewSuccessor(cfg config.Config, log *slog.Logger, links []*handover.Link) (*Node, error) {
	h, err := upgrade.Meet(links)
	if err != nil {
		return nil, err
	}
	cfg.Loops = h.Loops
	n, err := newNode(cfg, log, h)
	if err == nil {
		err = n.checkSuccessorTLS()
	}
	if err != nil {
		h.Fail(err)
	}
	return n, err
}

// addresses matches the configured listeners with the predecessor's, and adds those that it had from systemd.
func (n *Node) addresses(h *upgrade.Predecessor) {
	for _, had := range h.Listeners {
		at, err := netip.ParseAddrPort(had.Addr)
		if err != nil {
			continue
		}
		if had.Inherited {
			n.inherit(reactor.Listener{Proxy: had.Proxy, TLS: had.TLS}, had.FD)
			continue
		}
		kept := func(l *reactor.Listener) bool { return n.asked[l] == had.Asked }
		for _, l := range n.listen {
			l.Replaces = l.Replaces || overlap(l.Addr, at) && !slices.ContainsFunc(n.listen, kept)
		}
		for _, l := range n.listen {
			if !l.Taken && l.Proxy == had.Proxy && l.TLS == had.TLS && n.asked[l] == had.Asked {
				l.Addr, l.Taken = at, true
				break
			}
		}
	}
}

// overlap reports whether two addresses differ, but one of them covers all interfaces on the port of the other.
func overlap(a, b netip.AddrPort) bool {
	return a != b && a.Port() == b.Port() && (a.Addr().IsUnspecified() || b.Addr().IsUnspecified())
}

// succeed takes over from the predecessor. If it fails, the predecessor continues unchanged.
func (n *Node) succeed() error {
	prepare := func() error {
		if err := n.checkUpgradePath(fmt.Sprintf("/proc/%d/exe", os.Getppid())); err != nil {
			return err
		}
		wanted := n.privateAddresses()
		n.private.Inherit(n.heir.Sockets, wanted) // first: loops with descriptor tables of their own would keep copies
		if err := n.startLoops(); err != nil {
			return err
		}
		return n.private.ListenAdded(wanted)
	}
	return n.heir.TakeOver(n.UpgradeConfig(), upgrade.Steps{Prepare: prepare, Took: n.member.Expect, Serve: n.startPrivate})
}

// openState opens the parts that only one process may have open, once the predecessor has closed them.
func (n *Node) openState() {
	for _, l := range n.listen {
		if l.Taken && !l.Share {
			_ = l.Claim() // there is no error when the address is ours
		}
	}
	if err := n.startKeeper(); err != nil {
		n.log.Error("cannot start the keeper; continuing without it", "err", err)
	}
	n.startAlone()
}
