package sockets

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

func listen(t *testing.T, addr string) *net.TCPListener {
	t.Helper()
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })
	}}
	l, err := config.Listen(context.Background(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.(*net.TCPListener)
}

func dial(t *testing.T, l *net.TCPListener) *net.TCPConn {
	t.Helper()
	c, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// holder starts a process that holds the listeners and never accepts.
func holder(t *testing.T, listeners ...*net.TCPListener) *exec.Cmd {
	t.Helper()
	cmd := exec.Command("sleep", "600")
	for _, l := range listeners {
		f, err := l.File()
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, f)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	return cmd
}

func open(t *testing.T, pid int) *Server {
	t.Helper()
	s, err := Open(Selector{PID: pid})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// until samples until the connections, by peer, are as wanted.
func until(t *testing.T, s *Server, what string, wanted func(map[string]Socket) bool) *State {
	t.Helper()
	var state *State
	var conns map[string]Socket
	testwait.For(time.Minute).Every(5*time.Millisecond).Until(t, what, func() bool {
		conns = map[string]Socket{}
		var err error
		state, err = s.Sample(func(c *Socket) { conns[c.Peer.String()] = *c })
		if err != nil {
			t.Fatal(err)
		}
		return wanted(conns)
	}, func() string { return fmt.Sprintf("%+v", conns) })
	return state
}

func TestSampleSeesOnlyTheServersConnections(t *testing.T) {
	a, b, c, other := listen(t, "127.0.0.1:0"), listen(t, "127.0.0.1:0"), listen(t, "127.0.0.1:0"), listen(t, "127.0.0.1:0")
	server := holder(t, a, b, c)
	client := dial(t, a)
	dial(t, b)
	dial(t, c)
	dial(t, other)
	if _, err := client.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	peer, s := client.LocalAddr().String(), open(t, server.Process.Pid)
	state := until(t, s, "three unaccepted connections", func(conns map[string]Socket) bool {
		got := conns[peer]
		return len(conns) == 3 && got.Inode == 0 && got.Unread == 5 && got.Received == 5 && got.Local.String() == a.Addr().String() && !got.Stopped
	})
	if state.Name != "sleep" || len(state.Addresses) != 3 || len(state.Shared) != 0 {
		t.Errorf("state %+v", state)
	}

	if err := client.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	until(t, s, "a FIN that is not unread data", func(conns map[string]Socket) bool { return conns[peer].Received == 6 && conns[peer].Unread == 5 })

	listen(t, a.Addr().String())
	if err := server.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	state = until(t, s, "a stopped server", func(conns map[string]Socket) bool { return conns[peer].Stopped })
	if len(state.Shared) != 1 || state.Shared[0].String() != a.Addr().String() {
		t.Errorf("shared addresses %v, want %v", state.Shared, a.Addr())
	}

	_ = server.Process.Kill()
	_ = server.Wait()
	if _, err := s.Sample(func(*Socket) {}); !errors.Is(err, ErrNotRunning) {
		t.Errorf("after the server has exited: %v", err)
	}
}

func TestConnectionsOutliveTheirListener(t *testing.T) {
	l := listen(t, "127.0.0.1:0")
	peer := dial(t, l).LocalAddr().String()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	s := open(t, os.Getpid())
	until(t, s, "an accepted connection", func(conns map[string]Socket) bool { return conns[peer].Inode != 0 })
	l.Close()
	if _, err := accepted.Write([]byte("bye")); err != nil {
		t.Fatal(err)
	}
	until(t, s, "three acknowledged bytes", func(conns map[string]Socket) bool { return conns[peer].Acked == 3 })
}

func TestProcessWithoutListener(t *testing.T) {
	if _, err := open(t, holder(t).Process.Pid).Sample(func(*Socket) {}); !errors.Is(err, ErrNoListener) {
		t.Errorf("got %v", err)
	}
}

func TestOwns(t *testing.T) {
	at := netip.MustParseAddrPort
	addresses := map[netip.AddrPort]bool{at("0.0.0.0:80"): true, at("10.0.0.2:80"): false, at("[::]:443"): true}
	for local, want := range map[string]bool{
		"10.0.0.1:80": true, "10.0.0.2:80": false, "[::1]:80": false, "10.0.0.1:81": false,
		"[::1]:443": true, "[::ffff:10.0.0.1]:443": true, "10.0.0.1:443": false,
	} {
		if owns(addresses, at(local)) != want {
			t.Errorf("%s: want %v", local, want)
		}
	}
}

func TestMissingCapabilities(t *testing.T) {
	f := func(c capabilities, ownFiles bool, want ...string) {
		t.Helper()
		if got := c.missingToInspect(ownFiles); !slices.Equal(got, want) {
			t.Errorf("%#x, own files %v: %v, want %v", c, ownFiles, got, want)
		}
	}
	f(0, false, "CAP_SYS_PTRACE", "CAP_DAC_READ_SEARCH")
	f(0, true, "CAP_SYS_PTRACE")
	f(1<<unix.CAP_SYS_PTRACE|1<<unix.CAP_DAC_OVERRIDE, false)
}

func FuzzParseReply(f *testing.F) {
	e := binary.NativeEndian
	reply := make([]byte, unix.SizeofNlMsghdr+messageSize+4+104)
	e.PutUint32(reply, uint32(len(reply)))
	e.PutUint16(reply[4:], unix.SOCK_DIAG_BY_FAMILY)
	e.PutUint16(reply[unix.SizeofNlMsghdr+messageSize:], 4+104)
	e.PutUint16(reply[unix.SizeofNlMsghdr+messageSize+2:], attrInfo)
	f.Add(reply)
	f.Add(reply[:50])
	f.Fuzz(func(t *testing.T, b []byte) {
		n := 0
		_, _ = parse(b, new(Socket), func(*Socket) { n++ })
		if n*messageSize > len(b) {
			t.Errorf("%d sockets in %d bytes", n, len(b))
		}
	})
}
