package private

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// copy duplicates the descriptor for another process. An os.File would make it blocking, and one process would
// then hang in accept(2) when the other was faster.
func (s *socket) copy() (fd int, err error) {
	l, ok := s.Listener.(syscall.Conn)
	if !ok {
		return -1, errors.New("cannot pass this socket to the new process")
	}
	raw, err := l.SyscallConn()
	if err != nil {
		return -1, err
	}
	var failed error
	err = raw.Control(func(own uintptr) { fd, failed = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(err, failed)
}

// release leaves the socket to another process.
func (s *socket) release() {
	if u, ok := s.Listener.(*net.UnixListener); ok {
		u.SetUnlinkOnClose(false)
	}
	go s.Close() // which waits for an accept that has met the other process
}

// Inherit keeps the predecessor's sockets whose address is still configured, and closes the others. wanted has the
// configured addresses by socket name.
func (p *Servers) Inherit(sockets []handover.Socket, wanted map[string]string) {
	p.inherited = slices.DeleteFunc(sockets, func(s handover.Socket) bool {
		if wanted[s.Name] == s.Asked {
			return false
		}
		unix.Close(s.FD)
		return true
	})
}

// ListenAdded binds the TCP addresses that are new in the configuration, while a failure
// still leaves the predecessor serving.
func (p *Servers) ListenAdded(wanted map[string]string) error {
	for name, addr := range wanted {
		if name == Admin || slices.ContainsFunc(p.inherited, func(s handover.Socket) bool { return s.Name == name }) {
			continue
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return fmt.Errorf("%s listener: %w; choose another address with --%s, or restart the node if it holds that port itself", name, err, name)
		}
		p.added[name] = l
	}
	return nil
}

// existing returns the inherited socket with that name and address, or the socket that ListenAdded has bound, or
// nil.
func (p *Servers) existing(name, asked string) net.Listener {
	if l := p.added[name]; l != nil {
		return l
	}
	for _, s := range p.inherited {
		if s.Name != name || s.Asked != asked {
			continue
		}
		f := os.NewFile(uintptr(s.FD), name)
		defer f.Close()
		if l, err := net.FileListener(f); err == nil {
			if u, ok := l.(*net.UnixListener); ok {
				u.SetUnlinkOnClose(name == Admin)
			}
			return l
		}
	}
	return nil
}

// Export returns copies of all sockets for a successor. The caller closes their descriptors, also after an error.
func (p *Servers) Export() (all []handover.Socket, err error) {
	for name, s := range p.open {
		fd, err := s.copy()
		if err != nil {
			return all, fmt.Errorf("%s: %w", name, err)
		}
		all = append(all, handover.Socket{Name: name, Asked: s.asked, FD: fd})
	}
	return all, nil
}

// Pause is httpconn.Server.Pause for all sockets.
func (p *Servers) Pause() {
	for _, s := range p.open {
		s.callers.Pause()
	}
}

// Resume ends a Pause.
func (p *Servers) Resume() {
	for _, s := range p.open {
		s.callers.Resume()
	}
}

// Leave stops accepting. From now on each connection is passed to give before its next request, with the name of
// its socket and the bytes that were already read.
func (p *Servers) Leave(give func(name string, c net.Conn, early []byte) error) {
	for name, s := range p.open {
		s.callers.Begin(func(c net.Conn, early []byte) error { return give(name, c, early) })
		s.release()
	}
}

// Move passes on the idle connections after Leave, and returns when none is left or ctx is done.
func (p *Servers) Move(ctx context.Context) {
	var all sync.WaitGroup
	for _, s := range p.open {
		all.Go(func() {
			select {
			case <-s.closed:
			case <-ctx.Done():
			}
			s.callers.Move(ctx)
		})
	}
	all.Wait()
}

// Take serves a connection from the predecessor, or closes it if its socket is no longer configured.
func (p *Servers) Take(name string, c net.Conn, early []byte) {
	if s := p.open[name]; s != nil {
		s.callers.Take(c, early)
		return
	}
	c.Close()
}
