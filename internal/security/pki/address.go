package pki

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
)

var dnsName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,62})(\.[a-z0-9][a-z0-9-]{0,62})*$`)

// addressMax leaves room for a scheme and a port in the address of a node, which has at most 128 bytes.
const addressMax = 110

// CheckAddress returns why a host's certificates cannot have this address. Each address has one
// accepted spelling, so that two hosts cannot get a certificate for the same address.
func CheckAddress(address string) error {
	ip, err := netip.ParseAddr(address)
	switch {
	case err == nil && ip.IsLoopback() || address == "localhost":
		return fmt.Errorf("other hosts cannot reach the loopback address %s: specify this host's network address", address)
	case err == nil && ip.IsGlobalUnicast() && ip.Unmap().WithZone("").String() == address:
		return nil
	case err != nil && len(address) <= addressMax && dnsName.MatchString(address) && address != KeeperName && strings.Trim(address, "0123456789.") != "":
		return nil
	}
	return fmt.Errorf("%.120q is not a valid address for a host: specify an IP address, or a DNS name of at most %d bytes in lower case, without a port", address, addressMax)
}
