package handover

import (
	"bytes"
	"time"
)

// Intro is what a successor has to know before it builds anything.
//
//handover:record
type Intro struct {
	Format    int        `handover:"1"`
	Epoch     string     `handover:"2"` // of positions in replay rings
	Started   time.Time  `handover:"3,ns"`
	Clock     [2]int64   `handover:"4+5"` // the node's clock and the machine's monotonic one at one moment, ns
	Loops     int        `handover:"6"`
	Listeners []Listener `handover:"7"` // of clients
	Sockets   []Socket   `handover:"8"` // of the private side
	TLS       []TLS      `handover:"9"`
}

// TLS describes the certificates in use for one purpose, which a successor must not replace with worse ones.
//
//handover:record
type TLS struct {
	Flag    string   `handover:"1"` // that names the certificate files
	Leaves  [][]byte `handover:"2"` // in DER
	ValidCA bool     `handover:"3"` // there is a list of CAs, and one of them is valid
}

// Listener is an address for clients, and its socket if the node has not created it.
//
//handover:record
type Listener struct {
	Asked     string `handover:"1"` // as configured
	Addr      string `handover:"2"` // as bound
	Proxy     bool   `handover:"3"`
	TLS       bool   `handover:"5"`
	Inherited bool   `handover:"4"` // its descriptor comes along
	FD        int    `handover:"-"` // in this process
}

// Socket is a socket of the private side.
//
//handover:record
type Socket struct {
	Name  string `handover:"1"`
	Asked string `handover:"2"` // the address as configured
	FD    int    `handover:"-"`
}

// Say sends the introduction, with the descriptors in it.
func (in *Intro) Say(l *Link) error {
	in.Format = Format
	var fds []int
	for _, fd := range in.descriptors() {
		fds = append(fds, *fd)
	}
	return l.Say(KindIntro, Encode(in), fds...)
}

// descriptors returns the descriptors that come along, in their order.
func (in *Intro) descriptors() (fds []*int) {
	for i := range in.Listeners {
		if in.Listeners[i].Inherited {
			fds = append(fds, &in.Listeners[i].FD)
		}
	}
	for i := range in.Sockets {
		fds = append(fds, &in.Sockets[i].FD)
	}
	return fds
}

// Hear reads the introduction.
func (in *Intro) Hear(l *Link) error {
	k, record, err := l.Next()
	if err != nil || k != KindIntro {
		return errMalformed
	}
	if err := in.Decode(bytes.Clone(record)); err != nil {
		return err
	}
	for i := range in.Listeners {
		in.Listeners[i].FD = -1
	}
	for _, fd := range in.descriptors() {
		*fd, err = l.Take()
		if err != nil {
			return err
		}
	}
	return nil
}
