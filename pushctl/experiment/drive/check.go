package drive

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sort"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// emptyWait is how long the clients of a run before may take to be gone.
const emptyWait = 5 * time.Second

// check refuses a shadow that is production, was not started as a shadow, or has clients.
func (d *Driver) check() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*emptyWait)
	defer cancel()
	s, err := d.empty(ctx)
	if err != nil {
		return err
	}
	if d.opts.Production != nil {
		if err := d.another(ctx, s); err != nil {
			return err
		}
	}
	if !s.Shadow {
		return fmt.Errorf("%s was not started with --shadow, so mirrored messages could reach real users, their stored messages and the back end; start a node with pushfleetd --shadow and use it as the shadow", s.Node)
	}
	d.readBuffers(ctx)
	d.target, d.secure, err = clientAddr(s, d.opts.Shadow.Addr(), d.opts.Clients)
	d.handshakes.target = d.target
	if err == nil && !d.secure {
		d.handshakes.target = tlsAddr(s, d.target.Addr())
	}
	d.loops = len(s.Loops)
	d.logins.open = s.Auth.Mode == "none" && s.Work.Known()
	return err
}

// unsentDefault is what the shadow is taken to have in unsentKnob if it does
// not say.
const (
	unsentKnob    = "socket.unsent_bytes_max"
	unsentDefault = 32 << 10
)

// readBuffers estimates the buffers between the shadow and a client.
func (d *Driver) readBuffers(ctx context.Context) {
	between := bufferBytes(d.unsent(ctx), d.opts.Window)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.between = between
}

// unsent asks how much the shadow's sockets take beyond what they may send.
func (d *Driver) unsent(ctx context.Context) int64 {
	k, err := d.opts.Shadow.Knob(ctx, unsentKnob)
	if err != nil {
		return unsentDefault
	}
	r := knob.NewRegistry() // knows how sizes are written
	v := r.Bytes(knob.Spec{Name: unsentKnob, Help: "The value on the shadow."}, unsentDefault, 0, 1<<30)
	_, _ = r.Set(unsentKnob, k.Value, "", "") // or it is not understood
	return v.Get()
}

// empty waits until the shadow has no clients.
func (d *Driver) empty(ctx context.Context) (*pushdapi.Stats, error) {
	deadline := time.Now().Add(emptyWait)
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		s, err := d.opts.Shadow.Stats(ctx)
		if err != nil {
			return nil, fmt.Errorf("query the shadow %s: %w", d.opts.Shadow.Addr(), err)
		}
		n := s.Connections.Total
		if n == 0 {
			return s, nil
		}
		if time.Now().After(deadline) {
			return nil, fmt.Errorf("%s has %d real clients, which would receive mirrored messages; a shadow must have none. Start another node with --shadow", s.Node, n)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// another refuses the node whose traffic it is.
func (d *Driver) another(ctx context.Context, shadow *pushdapi.Stats) error {
	theirs, err := d.opts.Production.Stats(ctx)
	if err != nil {
		return fmt.Errorf("query the production node %s: %w", d.opts.Production.Addr(), err)
	}
	a, err := d.opts.Production.Version(ctx)
	if err != nil {
		return fmt.Errorf("query the production node %s: %w", d.opts.Production.Addr(), err)
	}
	b, err := d.opts.Shadow.Version(ctx)
	if err != nil {
		return fmt.Errorf("query the shadow %s: %w", d.opts.Shadow.Addr(), err)
	}
	same := a.Node == b.Node && len(theirs.Clients) > 0 && fmt.Sprint(theirs.Clients) == fmt.Sprint(shadow.Clients)
	if a.Place != nil && b.Place != nil {
		// Nodes in one process are told apart by where their clients connect.
		same = same && *a.Place == *b.Place
	}
	if same || d.opts.Production.Addr() == d.opts.Shadow.Addr() {
		return fmt.Errorf("%s is both production and shadow; start another node with --shadow and use it as the shadow", a.Node)
	}
	return nil
}

// clientAddr chooses the shadow's client listener and reports whether it speaks
// TLS. It returns given if that is valid, and otherwise the first IPv4 listener
// without a PROXY header, preferring one without TLS. A wildcard stands for the
// host of the API.
func clientAddr(s *pushdapi.Stats, api string, given netip.AddrPort) (addr netip.AddrPort, secure bool, err error) {
	addr = given
	for _, text := range s.Clients {
		a, err := netip.ParseAddrPort(text)
		if err != nil || slices.Contains(s.ClientsProxy, text) {
			continue
		}
		ip, byTLS := a.Addr().Unmap(), slices.Contains(s.ClientsTLS, text)
		if given.IsValid() {
			if a.Port() == given.Port() && (ip.IsUnspecified() || ip == given.Addr()) {
				return given, byTLS, nil
			}
			continue
		}
		if ip.IsUnspecified() {
			ip = hostOf(api)
		}
		if ip.Is4() && (!addr.IsValid() || secure && !byTLS) {
			addr, secure = netip.AddrPortFrom(ip, a.Port()), byTLS
		}
	}
	if given.IsValid() { // behind address translation
		secure = len(s.Clients) > 0 && len(s.ClientsTLS) == len(s.Clients)
	}
	if !addr.IsValid() {
		err = fmt.Errorf("%s reports no IPv4 client listener without a PROXY header (%v); give an address such as 127.0.0.1:7400", s.Node, s.Clients)
	}
	return addr, secure, err
}

// hostOf is the IP address in the address of an API; a socket is on this host.
func hostOf(api string) netip.Addr {
	network, target, _ := pushdapi.Target(api)
	if network == "unix" {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	a, err := net.ResolveTCPAddr("tcp4", target)
	if err != nil {
		return netip.Addr{}
	}
	return a.AddrPort().Addr().Unmap()
}

// connsDefault and connsLeast bound Options.ConnsMax if it is not given.
const (
	connsDefault  = 100_000
	connsMeasured = 1_000_000
	connsLeast    = 100
)

// makeSwarm prepares the connections: as many as asked for, or as this machine
// can hold.
func (d *Driver) makeSwarm() (err error) {
	o := swarm.Options{Target: d.target, Manual: true, Conns: d.opts.ConnsMax, Hooks: swarm.Hooks{
		Open: d.opened, Closed: d.closed, Failed: d.failed, Retry: d.advised,
	}}
	if d.opts.Receipts {
		o.Hooks.Message = func(slot int, frame []byte) { d.receipts.read(slot, frame, time.Now()) }
	}
	if d.secure {
		o.TLS = d.handshakes.config(teewire.TLSUsed | teewire.TLSHybrid)
	}
	// Setting up a step must not be a storm. Plain logins over a network need more than 16 for each loop at a
	// time, to cover the round trips. StartMessages lifts the limit.
	if d.opts.Measure && (d.handshakes.target.IsValid() || d.target.Addr().IsLoopback()) {
		o.HandshakesMax = 16 * d.loops
	}
	if o.Conns <= 0 {
		most := connsDefault
		if d.opts.Measure {
			most = connsMeasured
		}
		o.Conns = connsLeast + sort.Search(most-connsLeast, func(n int) bool {
			o.Conns = connsLeast + n + 1
			_, err := swarm.MakePlan(o)
			return err != nil
		})
		// The free descriptors and memory can shrink before swarm.New checks them again.
		if o.Conns < most {
			o.Conns = max(connsLeast, o.Conns-o.Conns/20)
		}
	}
	if d.swarm, err = swarm.New(o); err != nil {
		return fmt.Errorf("start the shadow's simulated clients: %w", err)
	}
	d.opts.ConnsMax = o.Conns
	d.slots = make([]slot, o.Conns)
	d.free = make([]int32, o.Conns)
	for i := range d.free {
		d.free[i] = int32(o.Conns - 1 - i)
	}
	return nil
}
