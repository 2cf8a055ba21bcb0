package identity

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// AddressTowards returns this machine's IP address that leads to the keepers.
func AddressTowards(keepers []string) (_ string, err error) {
	for _, k := range keepers {
		var c net.Conn
		c, err = net.Dial("udp", k) // sends nothing
		if err == nil {
			defer c.Close()
			return c.LocalAddr().(*net.UDPAddr).IP.String(), nil
		}
	}
	return "", fmt.Errorf("no route to the keepers: %w", err)
}

// NoteOwnAddress records a gateway's configured address if it is the one that leads to the keepers. Only such an address
// is ever replaced: a DNS name, an address behind NAT or one on a second network is the operator's choice.
func (d Dir) NoteOwnAddress(configured string) error {
	if d.wasOwnAddress(configured) || d.routedAddress() != configured {
		return nil
	}
	return durable.WriteFile(d.Path(ownAddressFile), []byte(configured), 0o600)
}

// CurrentAddress returns the address that a gateway should advertise. It differs from the configured one once the
// machine has lost an address that NoteOwnAddress recorded, and is "" while that machine has no route to the keepers.
func (d Dir) CurrentAddress(configured string) string {
	if !d.wasOwnAddress(configured) || !machineLacks(configured) {
		return configured
	}
	return d.routedAddress()
}

func (d Dir) wasOwnAddress(address string) bool {
	text, err := os.ReadFile(d.Path(ownAddressFile))
	return err == nil && string(text) == address
}

// routedAddress returns "" without a route to the keepers.
func (d Dir) routedAddress() string {
	state, _ := d.State() // NewRenewer reports the error
	address, _ := AddressTowards(state.Keepers)
	return address
}

// machineLacks tries to bind the address. Listing the interfaces needs a netlink socket, which a unit may forbid.
func machineLacks(address string) bool {
	c, err := net.ListenPacket("udp", net.JoinHostPort(address, "0"))
	if err == nil {
		c.Close()
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}
