// Package proxy reads the PROXY protocol header, version 1 or 2, that a load
// balancer puts before the first bytes of a connection to name the client. It
// follows https://www.haproxy.org/download/2.9/doc/proxy-protocol.txt and is
// strict: whoever may send the header is trusted, and what he sends must be
// well formed to the letter.
package proxy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// HeaderMax bounds a header in bytes. Version 1 needs at most 107; in version 2
// a load balancer may add what it likes, such as the client's certificate.
const HeaderMax = 16 << 10

const (
	prefix1 = "PROXY "
	prefix2 = "\r\n\r\n\x00\r\nQUIT\n"
)

// ErrMissing says that the input does not begin with a PROXY header.
var ErrMissing = errors.New("no PROXY header: configure the load balancer to send one (send-proxy), or remove its address from the trusted proxies")

// Parse reads one header at the start of b and the n bytes that it takes up.
// n = 0 without an error means that b holds only a part of a header. The
// addresses are zero when the header names none: LOCAL (a health check of the
// load balancer), UNKNOWN, UNSPEC, and UNIX.
func Parse(b []byte) (src, dst netip.AddrPort, n int, err error) {
	switch {
	case begins(b, prefix1):
		return parse1(b)
	case begins(b, prefix2):
		return parse2(b)
	}
	return src, dst, 0, ErrMissing
}

// begins says whether b begins with the prefix, as far as b goes.
func begins(b []byte, prefix string) bool {
	n := min(len(b), len(prefix))
	return bytes.Equal(b[:n], []byte(prefix[:n]))
}

// max1 bounds a version 1 line with its CRLF (section 2.1).
const max1 = 107

// parse1 reads "PROXY TCP4 SRC DST SPORT DPORT\r\n" (section 2.1).
func parse1(b []byte) (src, dst netip.AddrPort, n int, err error) {
	end := bytes.IndexByte(b[:min(len(b), max1)], '\n')
	if end < 0 {
		if len(b) >= max1 {
			return src, dst, 0, fmt.Errorf("PROXY v1 line is longer than %d bytes: check the load balancer", max1)
		}
		return src, dst, 0, nil
	}
	line, ok := strings.CutSuffix(string(b[:end]), "\r")
	if !ok || strings.IndexByte(line, '\r') >= 0 {
		return src, dst, 0, fmt.Errorf("PROXY v1 line does not end in CRLF: check the load balancer")
	}
	if line == "PROXY UNKNOWN" || strings.HasPrefix(line, "PROXY UNKNOWN ") {
		return src, dst, end + 1, nil
	}
	f := strings.Split(line, " ")
	if len(f) != 6 || f[1] != "TCP4" && f[1] != "TCP6" {
		return src, dst, 0, fmt.Errorf("invalid PROXY v1 line %q: expected PROXY TCP4|TCP6 SRC DST SPORT DPORT", line)
	}
	src, ok1 := endpoint(f[2], f[4], f[1] == "TCP4")
	dst, ok2 := endpoint(f[3], f[5], f[1] == "TCP4")
	if !ok1 || !ok2 {
		return netip.AddrPort{}, netip.AddrPort{}, 0, fmt.Errorf("PROXY v1 line %q: expected %s addresses and ports without leading zeros", line, f[1])
	}
	return src, dst, end + 1, nil
}

func endpoint(host, port string, four bool) (netip.AddrPort, bool) {
	a, err := netip.ParseAddr(host)
	if err != nil || a.Is4() != four || a.Zone() != "" {
		return netip.AddrPort{}, false
	}
	p, err := strconv.ParseUint(port, 10, 16)
	if err != nil || strconv.FormatUint(p, 10) != port {
		return netip.AddrPort{}, false
	}
	return netip.AddrPortFrom(a, uint16(p)), true
}

// The fixed part of a version 2 header (section 2.2) and the address blocks.
const (
	fixed2   = 16
	block4   = 12
	block6   = 36
	blockUds = 216

	versionByte = 12
	familyByte  = 13

	local     = 0x20
	proxied   = 0x21
	unspec    = 0x00
	tcp4      = 0x11
	tcp6      = 0x21
	unixSock  = 0x31
	unixDgram = 0x32
)

// parse2 reads a binary header. Datagram families are refused, since they
// cannot describe a TCP connection.
func parse2(b []byte) (src, dst netip.AddrPort, n int, err error) {
	if len(b) > versionByte && b[versionByte] != local && b[versionByte] != proxied {
		return src, dst, 0, fmt.Errorf("invalid PROXY v2 version and command byte %#02x: expected 0x20 or 0x21", b[versionByte])
	}
	if len(b) < fixed2 {
		return src, dst, 0, nil
	}
	n = fixed2 + int(binary.BigEndian.Uint16(b[14:]))
	if n > HeaderMax {
		return src, dst, 0, fmt.Errorf("PROXY v2 header of %d bytes exceeds the limit of %d; configure the load balancer to send fewer TLVs", n, HeaderMax)
	}
	if len(b) < n {
		return src, dst, 0, nil
	}
	if b[versionByte] == local {
		return src, dst, n, nil // section 2.2: the rest is to be skipped
	}
	src, dst, rest, err := addresses(b[familyByte], b[fixed2:n])
	if err == nil {
		err = checkTLVs(rest)
	}
	if err != nil {
		return netip.AddrPort{}, netip.AddrPort{}, 0, err
	}
	return src, dst, n, nil
}

// addresses reads the address block of a family; rest are the TLVs after it.
func addresses(family byte, b []byte) (src, dst netip.AddrPort, rest []byte, err error) {
	size := 0
	switch family {
	case unspec:
		return src, dst, nil, nil // the block's size is not defined: skip all
	case tcp4:
		size = block4
	case tcp6:
		size = block6
	case unixSock, unixDgram:
		size = blockUds
	default:
		return src, dst, nil, fmt.Errorf("unsupported PROXY v2 address family %#02x: expected TCP over IPv4 or IPv6, UNIX or UNSPEC", family)
	}
	if len(b) < size {
		return src, dst, nil, fmt.Errorf("PROXY v2 address block is too short: it has %d bytes, but family %#02x needs %d", len(b), family, size)
	}
	block, rest := b[:size], b[size:]
	if family == tcp4 || family == tcp6 {
		src, dst = pair(block)
	}
	return src, dst, rest, nil
}

// pair splits a block of two addresses and two ports.
func pair(b []byte) (src, dst netip.AddrPort) {
	w := (len(b) - 4) / 2
	from, _ := netip.AddrFromSlice(b[:w])
	to, _ := netip.AddrFromSlice(b[w : 2*w])
	ports := b[2*w:]
	return netip.AddrPortFrom(from, binary.BigEndian.Uint16(ports)),
		netip.AddrPortFrom(to, binary.BigEndian.Uint16(ports[2:]))
}

// checkTLVs holds the TLVs to the space left for them. Their contents, the
// optional checksum included, are not used.
func checkTLVs(b []byte) error {
	for len(b) > 0 {
		if len(b) < 3 {
			return fmt.Errorf("PROXY v2 header is truncated: it ends inside a TLV of %d bytes", len(b))
		}
		size := 3 + int(binary.BigEndian.Uint16(b[1:]))
		if size > len(b) {
			return fmt.Errorf("PROXY v2 TLV %#02x of %d bytes extends past the end of the header", b[0], size)
		}
		b = b[size:]
	}
	return nil
}
