package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// heir is what a node has of its predecessor while it takes over.
type heir struct {
	handover.Intro
	talk, messages *handover.Link
	loops          []*handover.Link
	added          map[string]net.Listener // TCP listeners of the private side that the predecessor lacks, by name
}

// NewSuccessor is New for a process that takes over from another, to which links
// lead: see Upgrade. What cannot be is told there, too.
func NewSuccessor(cfg config.Config, log *slog.Logger, links []*handover.Link) (*Node, error) {
	h := &heir{talk: links[0], messages: links[1], loops: links[2:]}
	if err := h.Hear(h.talk); err != nil {
		return nil, err
	}
	cfg.Loops = h.Loops
	n, err := newNode(cfg, log, h)
	if err != nil {
		h.fail(err)
	}
	return n, err
}

func (h *heir) fail(err error) { _ = h.talk.Say(handover.KindFail, handover.Text(err.Error())) }

// addresses finds the listeners of the configuration among those of the
// predecessor, and adds those that systemd has given it.
func (n *Node) addresses(h *heir) {
	for _, had := range h.Listeners {
		at, err := netip.ParseAddrPort(had.Addr)
		if err != nil {
			continue
		}
		if had.Inherited {
			n.inherit(reactor.Listener{Proxy: had.Proxy, TLS: had.TLS}, had.FD)
			continue
		}
		for _, l := range n.listen {
			if !l.Taken && l.Proxy == had.Proxy && l.TLS == had.TLS && n.asked[l] == had.Asked {
				l.Addr, l.Taken = at, true
				break
			}
		}
	}
}

// succeed takes over. Until it has all, an error changes nothing for anybody.
func (n *Node) succeed() (err error) {
	h := n.heir
	defer func() {
		if err != nil {
			h.fail(err)
		}
	}()
	passes("new-starts")
	wanted := n.privateAddresses()
	h.closeUnwanted(wanted) // first: loops with descriptor tables of their own would keep copies
	if err := n.startLoops(); err != nil {
		return err
	}
	if err := h.listenAdded(wanted); err != nil {
		return err
	}
	// Before KindReady: afterwards the predecessor's descriptors can use up the user's
	// limit of descriptors in flight, and only loops that have their link receive them.
	for i, w := range n.workers.All {
		if err := w.Lend(h.loops[i].FD); err != nil {
			return err
		}
	}
	var reads handover.Enc
	reads.Uint(1, handover.Format)
	if err := h.talk.Say(handover.KindReady, reads); err != nil {
		return err
	}
	passes("new-ready")
	in := slab.NewIncoming(n.shared.Messages)
	took, ours := make(chan struct{}), false
	defer func() {
		if !ours {
			close(took)
		}
	}()
	done := make(chan error, n.loops)
	served := make(chan error, n.loops)
	go func() { _ = in.Run(h.messages) }() // ends with what it has to hear
	for _, w := range n.workers.All {
		go func() { // ended by took
			if err := w.Do(context.Background(), func() { n.takeOver(w, in, done, served, took, &ours) }); err != nil {
				served <- err
			}
		}()
	}
	if err := n.hearAll(h.talk, in); err != nil {
		return err
	}
	for range n.loops {
		if err := <-done; err != nil {
			return err
		}
	}
	if err := in.End(); err != nil {
		return fmt.Errorf("the old program ended before it had told all messages: %w", err)
	}
	in.Close()
	passes("new-heard")
	_ = h.talk.Say(handover.KindTook, nil) // a dead predecessor need not hear it
	passes("new-took")
	ours = true
	n.expectFleet()
	n.events.start()
	close(took)
	for range n.loops {
		if err := <-served; err != nil {
			n.log.Error("an event loop is not listening", "err", err)
		}
	}
	if err := n.startPrivate(); err != nil { // clients stay all the same
		n.log.Error("cannot open all private API listeners", "err", err)
	}
	_ = h.talk.Say(handover.KindStep, nil)
	return nil
}

// takeOver holds a loop until it may serve what it has taken over.
func (n *Node) takeOver(w figures.Loop, in *slab.Incoming, done, served chan<- error, took <-chan struct{}, ours *bool) {
	var got *session.Inherited
	fd, err := w.Fetch()
	if err == nil {
		link := &handover.Link{FD: fd}
		got, err = w.Table.TakeOver(link, in)
		defer link.Close()
	}
	done <- err
	if <-took; err == nil && *ours {
		err = w.Table.Serve(got)
	}
	served <- err
}

// hearAll takes over what the node has beside its loops.
func (n *Node) hearAll(l *handover.Link, in *slab.Incoming) error {
	for {
		k, record, err := l.Next()
		if err != nil {
			return fmt.Errorf("the old program ended before it had told all: %w", err)
		}
		switch k {
		case handover.KindEnd:
			return nil
		case handover.KindKnob:
			err = n.takeKnob(record)
		case handover.KindCounts, handover.KindSeen:
			err = n.publish.TakeOver(k, record)
		case handover.KindInbox:
			err = n.inbox.takeOver(record)
		case handover.KindFleet:
			if n.fleet != nil {
				n.fleet.TakeOver(record)
			}
		case handover.KindEvents:
			err = n.events.takeOver(record)
		case handover.KindClosed:
			err = n.shared.Closed.TakeOver(record)
		case handover.KindRing, handover.KindRouter, handover.KindOrders, handover.KindGuest:
			err = n.shared.Router.TakeOver(k, record, in)
		}
		if err != nil {
			return err
		}
	}
}

// takeKnob sets what was set on this node alone. One that this build does not have,
// or that has other bounds, is left out.
func (n *Node) takeKnob(record []byte) error {
	var v [4]string
	f := handover.Read(record)
	for f.Next() {
		if f.Num < len(v) {
			v[f.Num] = f.Text()
		} else {
			f.Skip()
		}
	}
	if _, err := n.knobs.registry.Set(v[1], v[2], sourceAdmin, v[3]); err != nil {
		n.log.Warn("cannot restore a knob after the upgrade", "knob", v[1], "was", v[2], "err", err)
	}
	return f.Err
}

// goOn does what has to wait for the predecessor to let go, and takes callers of the
// private side from it until it ends.
func (n *Node) goOn() {
	h := n.heir
	defer h.talk.Close()
	free := false
	for {
		k, record, err := h.talk.Next()
		if !free && (err != nil || k == handover.KindStep) {
			free = true
			for _, l := range n.listen {
				if l.Taken && !l.Share {
					_ = l.Claim() // there is no error when the address is ours
				}
			}
			if err := n.startKeeper(); err != nil {
				n.log.Error("continuing without the keeper", "err", err)
			}
			n.startAlone()
		}
		if err != nil {
			if !errors.Is(err, io.EOF) {
				n.log.Warn("the handover from the old process was incomplete", "err", err)
			}
			return
		}
		switch k {
		case handover.KindCaller:
			n.takeCaller(h.talk, record)
		case handover.KindHistory:
			n.shared.History.TakeOver(record)
		}
	}
}

func (n *Node) takeCaller(l *handover.Link, record []byte) {
	var name string
	var early []byte
	for f := handover.Read(record); f.Next(); {
		switch f.Num {
		case 1:
			name = f.Text()
		case 2:
			early = slices.Clone(f.Raw)
		}
	}
	fd, err := l.Take()
	if err != nil {
		return
	}
	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	c, err := net.FileConn(f)
	if err != nil {
		return
	}
	if p := n.private.open[name]; p != nil {
		p.callers.Take(c, early)
		return
	}
	c.Close() // nobody serves there any more
}

// privateAddresses are the configured addresses of the private side, by socket name.
func (n *Node) privateAddresses() map[string]string {
	all := map[string]string{socketAdmin: n.cfg.AdminSocket, "private": n.cfg.Private}
	if n.cfg.Health != "" {
		all["health"] = n.cfg.Health
	}
	if n.cfg.API.On() {
		all["api"] = n.cfg.API.Listen
	}
	return all
}

// closeUnwanted closes the predecessor's sockets whose address has left the configuration.
func (h *heir) closeUnwanted(wanted map[string]string) {
	h.Sockets = slices.DeleteFunc(h.Sockets, func(s handover.Socket) bool {
		if wanted[s.Name] == s.Asked {
			return false
		}
		unix.Close(s.FD)
		return true
	})
}

// listenAdded binds the TCP addresses that are new in the configuration, while a failure
// still leaves the predecessor serving.
func (h *heir) listenAdded(wanted map[string]string) error {
	h.added = map[string]net.Listener{}
	for name, addr := range wanted {
		if name == socketAdmin || slices.ContainsFunc(h.Sockets, func(s handover.Socket) bool { return s.Name == name }) {
			continue
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return fmt.Errorf("%s listener: %w; choose another address with --%s, or restart the node if it holds that port itself", name, err, name)
		}
		h.added[name] = l
	}
	return nil
}

// inherit returns the socket of the private side that the predecessor has for the same
// address, or that listenAdded has bound; else nil.
func (h *heir) inherit(name, asked string) net.Listener {
	if h == nil {
		return nil
	}
	if l := h.added[name]; l != nil {
		return l
	}
	for _, s := range h.Sockets {
		if s.Name != name || s.Asked != asked {
			continue
		}
		f := os.NewFile(uintptr(s.FD), name)
		defer f.Close()
		if l, err := net.FileListener(f); err == nil {
			if u, ok := l.(*net.UnixListener); ok {
				u.SetUnlinkOnClose(name == socketAdmin)
			}
			return l
		}
	}
	return nil
}
