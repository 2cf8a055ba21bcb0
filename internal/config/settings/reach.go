package settings

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

// CheckReachable complains of an address that says only on which interfaces to
// listen.
func CheckReachable(add Adder, key string, a netip.AddrPort, who, flag string) {
	if a.Addr().IsUnspecified() {
		add(key, "%s listens on all interfaces, so %s cannot tell which address to connect to: add %s HOST:PORT", a, who, flag)
	}
}

// CheckHostPort complains of what others could not dial; empty is fine.
func CheckHostPort(add Adder, key, text string) {
	if text == "" {
		return
	}
	host, port, err := net.SplitHostPort(text)
	n, bad := strconv.ParseUint(port, 10, 16)
	if err != nil || bad != nil || host == "" || n == 0 {
		add(key, "%q is not HOST:PORT, such as gw-1.example:7411", text)
	}
}

// CheckPair tells what is wrong with a certificate and its key, PEM files both.
func CheckPair(cert, key string, readFile func(string) ([]byte, error)) error {
	if cert == "" || key == "" {
		return errors.New("a certificate needs its private key: provide both files")
	}
	c, err := readFile(cert)
	if err != nil {
		return fmt.Errorf("certificate: %w", err)
	}
	k, err := readFile(key)
	if err != nil {
		return fmt.Errorf("key: %w", err)
	}
	_, err = tlsfile.ParsePair(tlsfile.Pair{Cert: cert, Key: key}, c, k)
	return err
}
