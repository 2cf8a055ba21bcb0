package handover

import (
	"bytes"
	"time"
)

// Intro is what a successor has to know before it builds anything.
type Intro struct {
	Format    int
	Epoch     string // of positions in replay rings
	Started   time.Time
	Clock     [2]int64 // the node's clock and the machine's monotonic one at one moment, ns
	Loops     int
	Listeners []Listener // of clients
	Sockets   []Socket   // of the private side
	TLS       []TLS      // release 0.3.0 neither sends nor reads it
}

// TLS describes the certificates in use for one purpose, which a successor must not replace with worse ones.
type TLS struct {
	Flag    string   // that names the certificate files
	Leaves  [][]byte // in DER
	ValidCA bool     // there is a list of CAs, and one of them is valid
}

// Fields of a TLS description.
const (
	tlsFlag    = 1
	tlsLeaf    = 2
	tlsValidCA = 3
)

func (t *TLS) encode() (e Enc) {
	e.Text(tlsFlag, t.Flag)
	for _, leaf := range t.Leaves {
		e.Bytes(tlsLeaf, leaf)
	}
	if t.ValidCA {
		e.Uint(tlsValidCA, 1)
	}
	return e
}

func readTLS(record []byte) (t TLS) {
	for f := Read(record); f.Next(); {
		switch f.Num {
		case tlsFlag:
			t.Flag = f.Text()
		case tlsLeaf:
			t.Leaves = append(t.Leaves, bytes.Clone(f.Raw))
		case tlsValidCA:
			t.ValidCA = f.Uint != 0
		}
	}
	return t
}

// Listener is an address of clients: as configured, as found, and its socket if the
// node has not made it.
type Listener struct {
	Asked, Addr string
	Proxy, TLS  bool
	Inherited   bool // its descriptor comes along
	FD          int  // here
}

// Socket is a socket of the private side by its name, with the address as configured.
type Socket struct {
	Name, Asked string
	FD          int
}

// Fields of a KindIntro record.
const (
	introFormat       = 1
	introEpoch        = 2
	introStarted      = 3
	introNodeClock    = 4
	introMachineClock = 5
	introLoops        = 6
	introListener     = 7
	introSocket       = 8
	introTLS          = 9
)

// Fields of a Listener.
const (
	listenerAsked     = 1
	listenerAddr      = 2
	listenerProxy     = 3
	listenerInherited = 4
	listenerTLS       = 5
)

// Fields of a Socket.
const (
	socketName  = 1
	socketAsked = 2
)

// Say sends the introduction, with the descriptors in it.
func (in *Intro) Say(l *Link) error {
	var e Enc
	var fds []int
	e.Uint(introFormat, Format)
	e.Text(introEpoch, in.Epoch)
	e.Int(introStarted, in.Started.UnixNano())
	e.Int(introNodeClock, in.Clock[0])
	e.Int(introMachineClock, in.Clock[1])
	e.Uint(introLoops, uint64(in.Loops))
	for _, a := range in.Listeners {
		var s Enc
		s.Text(listenerAsked, a.Asked)
		s.Text(listenerAddr, a.Addr)
		if a.Proxy {
			s.Uint(listenerProxy, 1)
		}
		if a.TLS {
			s.Uint(listenerTLS, 1)
		}
		if a.Inherited {
			s.Uint(listenerInherited, 1)
			fds = append(fds, a.FD)
		}
		e.Bytes(introListener, s)
	}
	for _, a := range in.Sockets {
		var s Enc
		s.Text(socketName, a.Name)
		s.Text(socketAsked, a.Asked)
		e.Bytes(introSocket, s)
		fds = append(fds, a.FD)
	}
	for _, t := range in.TLS {
		e.Bytes(introTLS, t.encode())
	}
	return l.Say(KindIntro, e, fds...)
}

// Hear reads the introduction.
func (in *Intro) Hear(l *Link) error {
	k, record, err := l.Next()
	if err != nil || k != KindIntro {
		return errMalformed
	}
	f := Read(record)
	for f.Next() {
		switch f.Num {
		case introFormat:
			in.Format = int(f.Uint)
		case introEpoch:
			in.Epoch = f.Text()
		case introStarted:
			in.Started = time.Unix(0, f.Int())
		case introNodeClock:
			in.Clock[0] = f.Int()
		case introMachineClock:
			in.Clock[1] = f.Int()
		case introLoops:
			in.Loops = int(f.Uint)
		case introListener:
			a := Listener{FD: -1}
			g := Read(f.Raw)
			for g.Next() {
				switch g.Num {
				case listenerAsked:
					a.Asked = g.Text()
				case listenerAddr:
					a.Addr = g.Text()
				case listenerProxy:
					a.Proxy = g.Uint != 0
				case listenerInherited:
					a.Inherited = g.Uint != 0
				case listenerTLS:
					a.TLS = g.Uint != 0
				}
			}
			if a.Inherited {
				if a.FD, err = l.Take(); err != nil {
					return err
				}
			}
			in.Listeners = append(in.Listeners, a)
		case introSocket:
			var s Socket
			g := Read(f.Raw)
			for g.Next() {
				switch g.Num {
				case socketName:
					s.Name = g.Text()
				case socketAsked:
					s.Asked = g.Text()
				}
			}
			if s.FD, err = l.Take(); err != nil {
				return err
			}
			in.Sockets = append(in.Sockets, s)
		case introTLS:
			in.TLS = append(in.TLS, readTLS(f.Raw))
		default:
			f.Skip()
		}
	}
	return f.Err
}

// Fields of a record with one text.
const (
	textValue = 1
)

// Text is a record of one text.
func Text(s string) (e Enc) {
	e.Text(textValue, s)
	return e
}

// TextOf reads it.
func TextOf(record []byte) string {
	for f := Read(record); f.Next(); {
		if f.Num == textValue {
			return f.Text()
		}
	}
	return ""
}
