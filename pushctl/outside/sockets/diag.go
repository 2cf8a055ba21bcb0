package sockets

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Socket is one TCP socket at one moment, as sock_diag(7) reports it.
type Socket struct {
	Cookie      uint64 // unique until the host reboots
	Local, Peer netip.AddrPort
	Inode       uint32 // 0 until the server accepts the connection
	Queued      uint32 // bytes written and not yet acknowledged; for a listener, its backlog limit
	Unsent      uint32 // the part of Queued that has not been sent yet
	Unread      uint32 // bytes received and not yet read; for a listener, connections not yet accepted
	Counters
	RTT          uint32 // µs
	LastSent     uint32 // ms since data was last sent
	LastReceived uint32 // ms since data last arrived
	LastAck      uint32 // ms since the last acknowledgement arrived
	Expecting    bool   // a segment or a probe is waiting for its acknowledgement
	WindowClosed bool   // the peer advertises a receive window of zero
	Stopped      bool   // the process that holds the socket is stopped or frozen
}

// Counters are totals since the connection opened. The 32-bit counters wrap.
type Counters struct {
	Acked, Received                  uint64 // bytes
	Busy, RwndLimited, SndbufLimited uint64 // µs; Busy includes the other two
	Segments, Resent, Needless       uint32 // data segments; Needless were resent although they had arrived
}

// Constants and sizes from linux/inet_diag.h.
const (
	requestSize  = 56 // struct inet_diag_req_v2
	messageSize  = 72 // struct inet_diag_msg
	attrBytecode = 1  // INET_DIAG_REQ_BYTECODE
	attrInfo     = 2  // INET_DIAG_INFO
	opJump       = 1  // INET_DIAG_BC_JMP
	opPortEquals = 11 // INET_DIAG_BC_S_EQ

	listening = 1 << unix.BPF_TCP_LISTEN
	connected = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_CLOSE_WAIT

	// filterPortsMax keeps the jumps of a port filter within their 16 bits.
	filterPortsMax = 1000
)

var errMalformed = errors.New("malformed sock_diag reply")

// diag is a netlink socket that lists the TCP sockets of one network namespace.
type diag struct {
	fd  int
	buf [32 << 10]byte // the kernel's largest batch
}

// dump calls visit for each socket of a family in the given states. The Socket
// is reused between calls. With ports, the kernel skips other local ports.
// After an error the diag must be closed.
func (d *diag) dump(family uint8, states uint32, ports []uint16, visit func(*Socket)) error {
	if err := unix.Sendto(d.fd, request(family, states, ports), 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fmt.Errorf("request TCP sockets from the kernel: %w", err)
	}
	var s Socket
	for done := false; !done; {
		n, err := unix.Read(d.fd, d.buf[:])
		if err == unix.EINTR {
			continue
		}
		if err == nil {
			done, err = parse(d.buf[:n], &s, visit)
		}
		if err == unix.ENOENT {
			return errors.New("this kernel cannot list TCP sockets (CONFIG_INET_TCP_DIAG); run modprobe tcp_diag")
		}
		if err != nil {
			return fmt.Errorf("read TCP sockets from the kernel: %w", err)
		}
	}
	return nil
}

func request(family uint8, states uint32, ports []uint16) []byte {
	e := binary.NativeEndian
	b := make([]byte, unix.SizeofNlMsghdr+requestSize)
	e.PutUint16(b[4:], unix.SOCK_DIAG_BY_FAMILY)
	e.PutUint16(b[6:], unix.NLM_F_REQUEST|unix.NLM_F_DUMP)
	r := b[unix.SizeofNlMsghdr:]
	r[0], r[1], r[2] = family, unix.IPPROTO_TCP, 1<<(attrInfo-1)
	e.PutUint32(r[4:], states)
	if len(ports) > 0 && len(ports) <= filterPortsMax {
		code := portFilter(ports)
		b = e.AppendUint16(e.AppendUint16(b, uint16(4+len(code))), attrBytecode)
		b = append(b, code...)
	}
	e.PutUint32(b, uint32(len(b)))
	return b
}

// portFilter compiles "the local port is one of ports". The kernel accepts a
// socket if the program ends exactly at its end, and rejects it if the program
// jumps beyond.
func portFilter(ports []uint16) (code []byte) {
	op := func(kind, yes uint8, no int) {
		code = binary.NativeEndian.AppendUint16(append(code, kind, yes), uint16(no))
	}
	size := 12*len(ports) - 4
	for i, port := range ports {
		op(opPortEquals, 8, 12)
		op(0, 0, int(port))
		if i < len(ports)-1 {
			op(opJump, 4, size-len(code))
		}
	}
	return code
}

// parse decodes one batch of netlink messages and reports whether it was the last.
func parse(b []byte, s *Socket, visit func(*Socket)) (done bool, err error) {
	e := binary.NativeEndian
	for len(b) > 0 {
		if len(b) < unix.SizeofNlMsghdr {
			return false, errMalformed
		}
		size := uint64(e.Uint32(b))
		if size < unix.SizeofNlMsghdr || size > uint64(len(b)) {
			return false, errMalformed
		}
		body := b[unix.SizeofNlMsghdr:size]
		switch e.Uint16(b[4:]) {
		case unix.NLMSG_DONE, unix.NLMSG_ERROR:
			if len(body) >= 4 && e.Uint32(body) != 0 {
				return true, unix.Errno(-e.Uint32(body))
			}
			return true, nil
		case unix.SOCK_DIAG_BY_FAMILY:
			if !s.decode(body) {
				return false, errMalformed
			}
			visit(s)
		}
		b = b[min(align(int(size)), len(b)):]
	}
	return false, nil
}

func align(n int) int { return (n + 3) &^ 3 }

// decode reads a struct inet_diag_msg and its attributes.
func (s *Socket) decode(b []byte) bool {
	if len(b) < messageSize {
		return false
	}
	e := binary.NativeEndian
	*s = Socket{
		Local: address(b[0], b[8:], b[4:]), Peer: address(b[0], b[24:], b[6:]),
		Cookie: uint64(e.Uint32(b[44:])) | uint64(e.Uint32(b[48:]))<<32,
		Unread: e.Uint32(b[56:]), Queued: e.Uint32(b[60:]), Inode: e.Uint32(b[68:]),
	}
	if b[1] == unix.BPF_TCP_CLOSE_WAIT && s.Unread > 0 {
		s.Unread-- // the peer's FIN counts as a byte
	}
	for b = b[messageSize:]; len(b) >= 4; {
		size := int(e.Uint16(b))
		if size < 4 || size > len(b) {
			return false
		}
		if e.Uint16(b[2:]) == attrInfo {
			s.decodeInfo(b[4:size])
			break
		}
		b = b[min(align(size), len(b)):]
	}
	return true
}

// decodeInfo reads a struct tcp_info. Fields that an older kernel lacks stay zero.
func (s *Socket) decodeInfo(b []byte) {
	var i unix.TCPInfo
	n := copy(unsafe.Slice((*byte)(unsafe.Pointer(&i)), unsafe.Sizeof(i)), b)
	s.Counters = Counters{Acked: i.Bytes_acked, Received: i.Bytes_received,
		Busy: i.Busy_time, RwndLimited: i.Rwnd_limited, SndbufLimited: i.Sndbuf_limited,
		Segments: i.Data_segs_out, Resent: i.Total_retrans, Needless: i.Dsack_dups}
	s.Unsent, s.RTT = i.Notsent_bytes, i.Rtt
	s.LastSent, s.LastReceived, s.LastAck = i.Last_data_sent, i.Last_data_recv, i.Last_ack_recv
	s.Expecting = i.Unacked > 0 || i.Probes > 0
	s.WindowClosed = uintptr(n) > unsafe.Offsetof(i.Snd_wnd) && i.Snd_wnd == 0
}

// address keeps IPv4-mapped addresses mapped, so that the family stays known.
func address(family uint8, ip, port []byte) netip.AddrPort {
	if family == unix.AF_INET {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(ip)), binary.BigEndian.Uint16(port))
	}
	return netip.AddrPortFrom(netip.AddrFrom16([16]byte(ip)), binary.BigEndian.Uint16(port))
}
