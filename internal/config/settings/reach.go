package settings

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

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

// CheckPair adds what is wrong with the PEM files of a certificate and its key. setting is the certificate's setting.
// That of the key has the same name, but ends with "key" in place of "cert".
func CheckPair(add Adder, setting, cert, key string, readFile func(string) ([]byte, error)) {
	err := readPair(cert, key, readFile)
	if errors.Is(err, tlsfile.ErrKeyFile) {
		setting = strings.TrimSuffix(setting, "cert") + "key"
	}
	if err != nil {
		add(setting, "%s", err)
	}
}

func readPair(cert, key string, readFile func(string) ([]byte, error)) error {
	if cert == "" || key == "" {
		return errors.New("a certificate needs its private key: provide both files")
	}
	c, err := readFile(cert)
	if err != nil {
		return fmt.Errorf("certificate: %w", err)
	}
	k, err := readFile(key)
	if err != nil {
		return fmt.Errorf("%w: %w", tlsfile.ErrKeyFile, err)
	}
	_, err = tlsfile.ParsePair(tlsfile.Pair{Cert: cert, Key: key}, c, k)
	return err
}
