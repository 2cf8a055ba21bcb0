package probe

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"
)

// netInterval is how often sockets are looked at if nothing is said.
const netInterval = time.Second

// Net watches the TCP sockets of a process of any kind, in whatever network
// namespace they are.
func Net(ctx context.Context, t *Target, o NetOptions) (*NetReport, error) {
	w, err := watchNet(t, o.Peers)
	if err != nil {
		return nil, err
	}
	o.Options.Interval = cmp.Or(o.Interval, netInterval)
	s := t.session(o.Options, w.objs, Cost{})
	defer s.close()
	for _, own := range []string{"find", "look"} { // run on our time, which look adds up
		delete(s.meter.traps, w.objs.Programs[own])
	}
	if s.links, err = tracepoints(w.objs, "retransmitted", "reset"); err != nil {
		return nil, err
	}
	if err := w.look(); err != nil { // where the counting begins
		return nil, errors.Join(err, s.links.Close())
	}
	end, err := s.run(ctx, func() error { return w.again(s, o.Look) })
	if err != nil {
		return nil, err
	}
	if end != EndExited {
		if err := w.look(); err != nil {
			return nil, err
		}
	}
	return w.report(s, end)
}

// again looks once more and tells of it, unless looks would then take more of a
// processor than they may: with very many sockets they become rarer.
func (w *netWatch) again(s *session, tell func(*NetReport)) error {
	if ran := time.Since(w.first); s.o.MaxCPU > 0 && w.cpu.Seconds() > s.o.MaxCPU*ran.Seconds() {
		return nil
	}
	if err := w.look(); err != nil || tell == nil {
		return err
	}
	r, err := w.report(s, "")
	if err == nil {
		tell(r)
	}
	return err
}

// report puts together what was seen so far.
func (w *netWatch) report(s *session, end End) (*NetReport, error) {
	r := &NetReport{Listeners: w.listeners(), Connections: w.worst(), Totals: w.totals}
	var err error
	if r.Run, err = s.about(end); err != nil {
		return nil, err
	}
	r.CostCPU += w.cpu.Seconds() / r.Seconds
	if r.Peers, err = w.peers(); err != nil {
		return nil, err
	}
	for _, p := range r.Peers {
		r.Totals.Retransmits += p.Retransmits
		r.Totals.Resets += p.Resets
	}
	for _, l := range r.Listeners {
		r.Totals.Drops += l.Drops
	}
	for i := range r.Connections {
		if r.Connections[i].WindowLimited >= WindowLimitedMin {
			r.Totals.Limited++
		}
	}
	r.Totals.NotListed = max(0, r.Totals.Unwell-len(r.Connections))
	r.Findings = judgeNet(r)
	return r, nil
}

// netRow is struct row in bpf/net.bpf.c: one socket, with counts and times since
// the probe first saw it.
type netRow struct {
	Local, Peer                     [16]byte
	Inode, Acked                    uint64
	Unsent, Unacked, Unread, Window uint32
	Cwnd, MSS                       uint32
	RTT, RTTVar                     uint32 // in eighths and in quarters of a µs
	Segments, Retransmits           uint32
	Age, Busy, PeerWindow, Buffer   uint32 // jiffies
	Backlog, BacklogMax, Drops      uint32
	LocalPort, PeerPort             uint16
	State, Probes, Backoff          uint8
	_                               [5]uint8
}

// netSums is struct sums there: those of one look.
type netSums struct {
	Jiffies, Open, Unsent, Unacked, Segments uint64
	Look, Pad                                uint32
}

// socketKey tells sockets apart also when the number of a closed one is used
// again.
type socketKey struct {
	inode       uint64
	local, peer uint16
}

// netWatch is what all looks at a process saw.
type netWatch struct {
	t    *Target
	objs *ebpf.Collection
	only map[netip.AddrPort]bool // nil for all

	cpu     time.Duration // that all looks took
	looks   int
	first   time.Time // of them
	began   uint64    // jiffies then
	jiffy   float64   // seconds, once two looks tell
	dropped [2]uint64 // by all listeners of the network: at the first look, at the last
	totals  NetTotals
	conns   map[socketKey]*seenConn
	listens map[uint64]*seenListen
}

type seenConn struct {
	NetConn
	look int    // the last one that saw it
	age  uint32 // jiffies
}

type seenListen struct {
	ListenSocket
	local netip.AddrPort
	max   uint32
	look  int
}

func watchNet(t *Target, peers []netip.AddrPort) (*netWatch, error) {
	if len(peers) > NetPeersMax {
		return nil, fmt.Errorf("%d peers were given, but the limit is %d: omit --peer to watch all peers", len(peers), NetPeersMax)
	}
	w := &netWatch{t: t, conns: map[socketKey]*seenConn{}, listens: map[uint64]*seenListen{}}
	var err error
	if w.objs, err = t.load("net", map[string]any{"only_peers": uint32(min(1, len(peers)))}); err != nil {
		return nil, err
	}
	for _, p := range peers {
		if w.only == nil {
			w.only = map[netip.AddrPort]bool{}
		}
		w.only[netip.AddrPortFrom(p.Addr().Unmap(), p.Port())] = true // IPv4 as IPv4, also on a socket for both
		if err := w.objs.Maps["wanted"].Put(p.Port(), uint8(1)); err != nil {
			w.objs.Close()
			return nil, fmt.Errorf("peer %s: %w", p, err)
		}
	}
	return w, nil
}

// look looks at all sockets once.
func (w *netWatch) look() error {
	w.looks++
	if err := w.objs.Variables["sums"].Set(netSums{Look: uint32(w.looks)}); err != nil {
		return fmt.Errorf("start a sample: %w", err)
	}
	at := time.Now()
	w.totals = NetTotals{}
	if w.looks == 1 {
		if err := w.countDrops(); err != nil { // before its own, later after them: never less
			return err
		}
	}
	if err := w.walk(); err != nil && !w.gone(err) {
		return err
	}
	if w.looks > 1 {
		if err := w.countDrops(); err != nil {
			return err
		}
	}
	var sums netSums
	if err := w.objs.Variables["sums"].Get(&sums); err != nil {
		return fmt.Errorf("finish a sample: %w", err)
	}
	w.totals.Open, w.totals.Unsent, w.totals.Unacked, w.totals.Segments = int(sums.Open), sums.Unsent, sums.Unacked, sums.Segments
	if w.looks == 1 {
		w.first, w.began = at, sums.Jiffies
	} else if sums.Jiffies > w.began && w.began > 0 {
		w.jiffy = at.Sub(w.first).Seconds() / float64(sums.Jiffies-w.began)
	}
	return nil
}

// countDrops reads how many connections the listeners of the process's network
// have turned away, all of them together. A listener's own counter also counts
// packets that were no new connection, such as the reset of one that had just
// been accepted.
func (w *netWatch) countDrops() error {
	var n uint64
	f, err := os.Open(fmt.Sprintf("/proc/%d/net/netstat", w.t.PID))
	if err == nil {
		defer f.Close()
		n, err = readCounter(f, "TcpExt:", "ListenDrops")
	}
	switch {
	case w.gone(err):
		return nil // its figures are those of the look before
	case err != nil:
		return fmt.Errorf("read the process's network counters: %w", needs(err))
	}
	if w.dropped[1] = n; w.looks == 1 {
		w.dropped[0] = n
	}
	return nil
}

// gone tells errors that come from the end of the process, which gives its
// network up some time before it is seen to have ended.
func (w *netWatch) gone(err error) bool {
	return err != nil && w.looks > 1 && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.EINVAL) || w.t.exited())
}

// States of a socket, as in the kernel.
const stateListen = 10

// rowSize is that of struct row in bpf/net.bpf.c.
const rowSize = 128

func readRow(b []byte) *netRow {
	r := new(netRow)
	if _, err := binary.Decode(b, binary.LittleEndian, r); err != nil {
		panic(err) // the type is of fixed size, and records are as long as it
	}
	return r
}

func address(a [16]byte, port uint16) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom16(a).Unmap(), port)
}

func (w *netWatch) add(r *netRow) {
	if r.State == stateListen {
		w.addListen(r)
		return
	}
	peer := address(r.Peer, r.PeerPort)
	if w.only != nil && !w.only[peer] {
		return
	}
	key := socketKey{r.Inode, r.LocalPort, r.PeerPort}
	c := w.conns[key]
	if c == nil {
		if len(w.conns) >= 4*NetConnsMax {
			w.prune()
		}
		c = &seenConn{NetConn: NetConn{Local: address(r.Local, r.LocalPort), Peer: peer, Inode: r.Inode}}
		w.conns[key] = c
	}
	c.age, c.look = r.Age, w.looks
	c.see(r)
	if !c.well() {
		w.totals.Unwell++
	}
	if c.Stalled() {
		w.totals.Stalled++
	}
}

// see takes over how a connection stands.
func (c *NetConn) see(r *netRow) {
	c.Unsent, c.Unacked, c.Unread, c.Window = r.Unsent, r.Unacked, r.Unread, r.Window
	c.Cwnd, c.MSS, c.Probes, c.Backoff = r.Cwnd, r.MSS, r.Probes, r.Backoff
	c.RTT, c.RTTVar = float64(r.RTT)/8e6, float64(r.RTTVar)/4e6
	c.Segments, c.Acked, c.Retransmits = r.Segments, r.Acked, r.Retransmits
	share := func(n uint32) float64 {
		if r.Age == 0 {
			return 0
		}
		return min(1, float64(n)/float64(r.Age))
	}
	c.Busy, c.WindowLimited, c.BufferLimited = share(r.Busy), share(r.PeerWindow), share(r.Buffer)
	c.Looks++
	if c.Stalled() {
		c.StalledLooks++
	}
}

func (w *netWatch) addListen(r *netRow) {
	l := w.listens[r.Inode]
	if l == nil {
		l = &seenListen{ListenSocket: ListenSocket{Inode: r.Inode}, local: address(r.Local, r.LocalPort)}
		w.listens[r.Inode] = l
	}
	l.look, l.max, l.Backlog, l.Dropped = w.looks, r.BacklogMax, r.Backlog, uint64(r.Drops)
	l.Peak = max(l.Peak, r.Backlog)
}

// prune keeps the worst connections.
func (w *netWatch) prune() {
	for _, c := range w.sorted()[NetConnsMax:] {
		delete(w.conns, socketKey{c.Inode, c.Local.Port(), c.Peer.Port()})
	}
}

func (w *netWatch) sorted() []*seenConn {
	all := make([]*seenConn, 0, len(w.conns))
	for _, c := range w.conns {
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b *seenConn) int { return worse(&a.NetConn, &b.NetConn) })
	return all
}

// worst are the connections to report.
func (w *netWatch) worst() []NetConn {
	out := []NetConn{}
	for _, c := range w.sorted() {
		if len(out) == NetConnsMax {
			break
		}
		c.Open = c.look == w.looks
		c.Seconds = float64(c.age) * w.jiffy
		out = append(out, c.NetConn)
	}
	return out
}

// listeners puts sockets of one address together.
func (w *netWatch) listeners() []Listener {
	at := map[netip.AddrPort]*Listener{}
	for _, s := range w.listens {
		l := at[s.local]
		if l == nil {
			l = &Listener{Local: s.local}
			at[s.local] = l
		}
		if s.look == w.looks {
			l.Sockets++
			l.Backlog += s.Backlog
		}
		l.Peak, l.BacklogMax = max(l.Peak, s.Peak), max(l.BacklogMax, s.max)
		l.Dropped += s.Dropped
		l.Parts = append(l.Parts, s.ListenSocket)
	}
	out := []Listener{}
	all := w.dropped[1] - w.dropped[0]
	for _, l := range at {
		l.Drops = min(l.Dropped, all)
		slices.SortFunc(l.Parts, func(a, b ListenSocket) int {
			return cmp.Or(cmp.Compare(b.Dropped, a.Dropped), cmp.Compare(b.Peak, a.Peak), cmp.Compare(a.Inode, b.Inode))
		})
		out = append(out, *l)
	}
	slices.SortFunc(out, func(a, b Listener) int {
		return cmp.Or(cmp.Compare(b.Drops, a.Drops), cmp.Compare(b.Peak, a.Peak), a.Local.Compare(b.Local))
	})
	return out
}

// peers reads what the tracepoints added up.
func (w *netWatch) peers() ([]NetPeer, error) {
	wanted := map[netip.Addr]bool{}
	for p := range w.only {
		wanted[p.Addr()] = true
	}
	out := []NetPeer{}
	err := each(w.objs.Maps["peers"], func(addr [16]byte, n *struct{ Retransmits, Resets uint64 }) {
		if a := netip.AddrFrom16(addr).Unmap(); w.only == nil || wanted[a] {
			out = append(out, NetPeer{a, n.Retransmits, n.Resets})
		}
	})
	slices.SortFunc(out, func(a, b NetPeer) int {
		return cmp.Or(cmp.Compare(b.Retransmits, a.Retransmits), cmp.Compare(b.Resets, a.Resets), a.Addr.Compare(b.Addr))
	})
	return out, err
}

// readCounter finds a figure in pairs of lines of one group: names, figures.
func readCounter(r io.Reader, group, name string) (uint64, error) {
	var names []string
	for lines := bufio.NewScanner(r); lines.Scan(); {
		f := strings.Fields(lines.Text())
		if len(f) == 0 || f[0] != group {
			continue
		}
		if names == nil {
			names = f
			continue
		}
		for i := range min(len(f), len(names)) {
			if names[i] == name {
				return strconv.ParseUint(f[i], 10, 64)
			}
		}
		break
	}
	return 0, fmt.Errorf("netstat has no counter %s %s: this kernel does not provide it", group, name)
}
