// Package address chooses where a node listens for other nodes, and which address it advertises to them.
package address

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"syscall"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

const loopback = "127.0.0.1"

// Endpoint is one of a node's listeners for other nodes.
type Endpoint struct {
	Flag      string // that sets Listen, for messages
	Listen    string // IP:PORT as configured; either part or both may be empty
	Advertise string // HOST or HOST:PORT as configured; may be empty
	// Shared allows a spare port although Listen names a port: the instances of a machine share one configuration.
	Shared bool

	standard, firstSpare, lastSpare int
}

// Links returns the endpoint for messages between nodes.
func Links(listen, advertise string, shared bool) Endpoint {
	return Endpoint{Flag: "--fleet", Listen: listen, Advertise: advertise, Shared: shared, standard: 7405, firstSpare: 7500, lastSpare: 7589}
}

// Replica returns the endpoint for the other replicas of the store. Hosts that are not given are those of links.
func Replica(listen, advertise string, links Endpoint) Endpoint {
	host, port := split(links.Listen)
	if listen == "" {
		if port != "0" {
			port = ""
		}
		listen = net.JoinHostPort(host, port)
	}
	if advertise == "" {
		advertise, _ = split(links.Advertise)
	}
	return Endpoint{Flag: "--fleet-replica", Listen: listen, Advertise: advertise, Shared: links.Shared, standard: 7406, firstSpare: 7590, lastSpare: 7599}
}

// split accepts an address without a port.
func split(address string) (host, port string) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return address, ""
	}
	return host, port
}

// IsLoopback reports whether a host, with or without a port, can be reached from this machine only.
func IsLoopback(address string) bool {
	host, _ := split(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

func everywhere(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// route returns this machine's IP address that leads to target, and whether target is this machine.
func route(target string) (from string, local bool, err error) {
	c, err := net.Dial("udp", target) // sends nothing
	if err != nil {
		return "", false, err
	}
	defer c.Close()
	ip := c.LocalAddr().(*net.UDPAddr).IP
	return ip.String(), ip.IsLoopback() || ip.Equal(c.RemoteAddr().(*net.UDPAddr).IP), nil
}

// remotePeer returns a node on another machine, and this machine's IP address that leads to it.
func remotePeer(peers []keeperapi.Peer) (id, from string) {
	for _, p := range peers {
		at := cmp.Or(p.Address, p.Copies)
		if at == "" || at == keeperapi.PeerElsewhere || IsLoopback(at) {
			continue
		}
		if from, local, err := route(at); err == nil && !local {
			return p.ID, from
		}
	}
	return "", ""
}

// Host returns the host to advertise: the configured host, else the IP address that leads to the
// keepers or to a node on another machine. It is a loopback address only while all peers are on this machine.
func (e Endpoint) Host(keepers []string, peers []keeperapi.Peer) (string, error) {
	host, _ := split(cmp.Or(e.Advertise, e.Listen))
	if !everywhere(host) {
		if !IsLoopback(host) {
			return host, nil
		}
		if id, from := remotePeer(peers); id != "" {
			return "", fmt.Errorf("node %s is on another machine and cannot reach the loopback address %s: use %s", id, host, from)
		}
		return host, nil
	}
	for _, address := range keepers {
		network, target, _ := keeperapi.Target(address)
		if network != "tcp" {
			continue
		}
		from, _, err := route(target)
		if err != nil || !IsLoopback(from) {
			return from, err
		}
	}
	_, from := remotePeer(peers)
	return cmp.Or(from, loopback), nil
}

// Reservation holds a port until the real listener opens.
type Reservation struct {
	net.Listener
	Listen     string // IP:PORT to listen on; the IP address may be empty
	Advertised string // HOST:PORT for other nodes
}

// Reserve takes the endpoint's port. host is the result of Host. last is the address that was advertised
// before, whose port is preferred so that other nodes find this node while no keeper responds; inherited
// says that they are still using it, as in a live upgrade.
//
// A configured port is never replaced. Without one, a node that finds the standard port taken warns
// and uses the first free port of a fixed range.
func (e Endpoint) Reserve(host, last string, inherited bool, log *slog.Logger) (*Reservation, error) {
	ip, port := split(e.Listen)
	if _, _, err := net.SplitHostPort(e.Listen); (err != nil || ip == "" && port == "") && e.Advertise == "" {
		ip = host
	}
	_, mapped := split(e.Advertise)
	wanted := cmp.Or(port, strconv.Itoa(e.standard))
	ports := []string{wanted}
	if mapped == "" && (port == "" || port == "0" || e.Shared) {
		ports = e.candidates(wanted, last, inherited, IsLoopback(host))
	}
	var err error
	for _, try := range ports {
		var l net.Listener
		if l, err = net.Listen("tcp", net.JoinHostPort(ip, try)); errors.Is(err, syscall.EADDRINUSE) {
			continue
		} else if err != nil {
			return nil, err
		}
		_, got := split(l.Addr().String())
		if got != wanted && wanted != "0" {
			log.Warn("this node is not using its default port, which is or was taken by another process: allow the new port in the firewall, or choose one with "+e.Flag,
				"usual", wanted, "port", got)
		}
		return &Reservation{l, net.JoinHostPort(ip, got), net.JoinHostPort(host, cmp.Or(mapped, got))}, nil
	}
	return nil, fmt.Errorf("%w; stop the process that is using the port, or choose another port with %s", err, e.Flag)
}

// candidates lists the ports to try, in order. No firewall stands between the nodes of one machine, so any port will do on loopback.
func (e Endpoint) candidates(wanted, last string, inherited, local bool) (ports []string) {
	_, last = split(last)
	if n, err := strconv.Atoi(last); err == nil && (inherited || local || wanted == "0" || n >= e.firstSpare && n <= e.lastSpare) {
		ports = append(ports, last)
	}
	if ports = append(ports, wanted); wanted == "0" {
		return ports
	}
	for n := e.firstSpare; n <= e.lastSpare; n++ {
		ports = append(ports, strconv.Itoa(n))
	}
	if local {
		ports = append(ports, "0")
	}
	return ports
}
