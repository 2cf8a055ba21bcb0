// Package sockets reads the processes and TCP connections of any server from
// /proc and sock_diag(7). It changes nothing and never sees payloads.
//
// A connection belongs to the server if its local address is one that the
// server listens on. That rule covers worker processes and connections that are
// not accepted yet, and needs no scan of descriptors for each sample.
package sockets

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Selector names a server by one of its processes or by its systemd unit.
type Selector struct {
	PID   int
	Unit  string   // ".service" may be left out
	Ports []uint16 // only these listening ports; all if empty
}

// State is a server at one moment, without its connections.
type State struct {
	PID       int // of the main process
	Name      string
	Processes []Process
	Addresses []netip.AddrPort // that it listens on, or did while it was observed
	Shared    []netip.AddrPort // of these, addresses on which another program listens too
}

// ErrNoListener is wrapped by the error for a server that listens on no selected port.
var ErrNoListener = errors.New("is not listening")

// rescanEvery is how often /proc is searched for new worker processes.
const rescanEvery = 10 * time.Second

// Server is a running server. One goroutine may use it at a time. Close it.
type Server struct {
	selector  Selector
	diag      *diag
	processes []Process // the main process first
	scanned   time.Time
	listeners map[uint32]bool         // by inode: whether the server holds the listener
	addresses map[netip.AddrPort]bool // of all listeners: whether the address is the server's
	stopped   map[int]map[uint32]bool // by PID: the sockets of a stopped process
}

// Open finds a server. Given a worker process, it finds the main process.
func Open(sel Selector) (*Server, error) {
	if sel.Unit != "" && !strings.HasSuffix(sel.Unit, ".service") && !strings.HasSuffix(sel.Unit, ".scope") {
		sel.Unit += ".service"
	}
	s := &Server{selector: sel, addresses: map[netip.AddrPort]bool{}, stopped: map[int]map[uint32]bool{}}
	var err error
	if sel.Unit != "" {
		err = s.scan()
	} else {
		s.processes = make([]Process, 1)
		s.processes[0], err = readProcess(sel.PID)
	}
	if err != nil {
		return nil, err
	}
	if s.diag, err = openDiag(s.processes[0].PID); err != nil {
		return nil, err
	}
	if sel.Unit == "" {
		if err := s.climb(); err != nil {
			s.Close()
			return nil, err
		}
	}
	return s, nil
}

// Close releases the netlink socket.
func (s *Server) Close() { unix.Close(s.diag.fd) }

// climb moves from a worker to its parent of the same name, if the worker
// shares a listener with the parent (nginx) or has none (Node's cluster module).
func (s *Server) climb() error {
	listeners, err := s.allListeners()
	if err != nil {
		return err
	}
	for {
		worker := s.processes[0]
		parent, err := readProcess(worker.parent)
		if err != nil || parent.name != worker.name {
			return nil
		}
		own, err := socketInodes(worker.PID)
		if err != nil {
			return err
		}
		parents, err := socketInodes(parent.PID)
		if err != nil {
			return err
		}
		listens := slices.ContainsFunc(listeners, func(l Socket) bool { return own[l.Inode] })
		if !slices.ContainsFunc(listeners, func(l Socket) bool { return parents[l.Inode] && (own[l.Inode] || !listens) }) {
			return nil
		}
		s.processes[0] = parent
	}
}

// Sample calls visit for each connection of the server. The Socket is valid
// during the call only. After an error, close the Server.
func (s *Server) Sample(visit func(*Socket)) (*State, error) {
	if err := s.refresh(); err != nil {
		return nil, err
	}
	state := &State{PID: s.processes[0].PID, Name: s.processes[0].name, Processes: slices.Clone(s.processes)}
	if err := s.findAddresses(state); err != nil {
		return nil, err
	}
	allStopped := len(s.stopped) == len(s.processes)
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		var ports []uint16
		for _, a := range state.Addresses {
			if a.Addr().Is4() == (family == unix.AF_INET) && !slices.Contains(ports, a.Port()) {
				ports = append(ports, a.Port())
			}
		}
		if ports == nil {
			continue
		}
		// Most connections share their local address, so remember the last lookup.
		var local netip.AddrPort
		var owned bool
		err := s.diag.dump(family, connected, ports, func(c *Socket) {
			if c.Local != local {
				local, owned = c.Local, owns(s.addresses, c.Local)
			}
			if owned {
				c.Stopped = allStopped || s.heldByStopped(c.Inode)
				visit(c)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return state, nil
}

func (s *Server) heldByStopped(inode uint32) bool {
	if len(s.stopped) == 0 {
		return false
	}
	for _, inodes := range s.stopped {
		if inodes[inode] {
			return true
		}
	}
	return false
}

// owns prefers a listener on the exact address to a wildcard, as the kernel does.
func owns(addresses map[netip.AddrPort]bool, local netip.AddrPort) bool {
	if ours, ok := addresses[local]; ok {
		return ours
	}
	wildcard := netip.IPv6Unspecified()
	if local.Addr().Is4() {
		wildcard = netip.IPv4Unspecified()
	}
	return addresses[netip.AddrPortFrom(wildcard, local.Port())]
}

// scan searches /proc for the server's processes.
func (s *Server) scan() error {
	all, err := allProcesses()
	if err != nil {
		return err
	}
	if unit := s.selector.Unit; unit == "" {
		all = family(s.processes[0], all)
	} else if all = slices.DeleteFunc(all, func(p Process) bool { return !cgroupsOf(p.PID).InUnit(unit) }); len(all) == 0 {
		return fmt.Errorf("unit %s %w", unit, ErrNotRunning)
	}
	for i := range all {
		all[i].cgroups = cgroupsOf(all[i].PID)
	}
	s.processes, s.scanned = all, time.Now()
	return nil
}

// refresh rereads the state of the processes. It fails when the main process has exited.
func (s *Server) refresh() error {
	if time.Since(s.scanned) >= rescanEvery {
		main := s.processes[0]
		if err := s.scan(); err != nil {
			return err
		}
		if s.processes[0].PID != main.PID { // the unit has restarted, perhaps in a new namespace
			return notRunning(main.PID)
		}
	}
	var alive []Process
	stopped := map[int]map[uint32]bool{}
	for i, old := range s.processes {
		p, err := readProcess(old.PID)
		if err == nil && p.started != old.started {
			err = notRunning(old.PID)
		}
		if err != nil && i == 0 {
			return err
		}
		if err != nil {
			s.scanned = time.Time{} // the next sample looks for a replacement
			continue
		}
		p.cgroups = old.cgroups
		p.Stopped = p.Stopped || p.cgroups.Frozen()
		alive = append(alive, p)
		if !p.Stopped {
			continue
		}
		// A stopped process opens no sockets, so one scan is enough.
		if stopped[p.PID] = s.stopped[p.PID]; stopped[p.PID] == nil {
			if stopped[p.PID], err = socketInodes(p.PID); err != nil && !errors.Is(err, ErrNotRunning) {
				return err
			}
		}
	}
	s.processes, s.stopped = alive, stopped
	return nil
}

func (s *Server) allListeners() (all []Socket, err error) {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		err := s.diag.dump(family, listening, s.selector.Ports, func(l *Socket) {
			if len(s.selector.Ports) == 0 || slices.Contains(s.selector.Ports, l.Local.Port()) {
				all = append(all, *l)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// findAddresses fills in the addresses of state. An address stays the server's
// after its listener closes, because a draining server keeps its connections.
func (s *Server) findAddresses(state *State) error {
	listeners, err := s.allListeners()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(listeners, func(l Socket) bool { _, known := s.listeners[l.Inode]; return !known }) {
		owners, err := s.Owners()
		if err != nil {
			return err
		}
		s.listeners = map[uint32]bool{}
		for _, l := range listeners {
			s.listeners[l.Inode] = owners[l.Inode] != 0
		}
	}
	for a, ours := range s.addresses {
		if !ours || slices.ContainsFunc(listeners, func(l Socket) bool { return l.Local == a }) {
			delete(s.addresses, a)
		}
	}
	for _, l := range listeners {
		s.addresses[l.Local] = s.addresses[l.Local] || s.listeners[l.Inode]
	}
	for _, l := range listeners {
		if s.addresses[l.Local] && !s.listeners[l.Inode] && !slices.Contains(state.Shared, l.Local) {
			state.Shared = append(state.Shared, l.Local)
		}
	}
	for a, ours := range s.addresses {
		if ours {
			state.Addresses = append(state.Addresses, a)
		}
	}
	slices.SortFunc(state.Addresses, netip.AddrPort.Compare)
	switch {
	case len(state.Addresses) > 0:
		return nil
	case len(s.selector.Ports) > 0:
		return fmt.Errorf("%s (process %d) %w on the TCP ports %v", state.Name, state.PID, ErrNoListener, s.selector.Ports)
	}
	return fmt.Errorf("%s (process %d) %w on any TCP port", state.Name, state.PID, ErrNoListener)
}

// Owners maps the inode of each socket of the server to the PID that holds it.
// It reads every descriptor of every process.
func (s *Server) Owners() (map[uint32]int, error) {
	owners := map[uint32]int{}
	for _, p := range s.processes {
		inodes, err := socketInodes(p.PID)
		if err != nil && !errors.Is(err, ErrNotRunning) {
			return nil, err
		}
		for inode := range inodes {
			owners[inode] = p.PID
		}
	}
	return owners, nil
}
