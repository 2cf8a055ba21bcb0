package handover

import "time"

// Intro is what a successor has to know before it builds anything.
type Intro struct {
	Format    int
	Epoch     string // of positions in replay rings
	Started   time.Time
	Clock     [2]int64 // the node's clock and the machine's monotonic one at one moment, ns
	Loops     int
	Listeners []Listener // of clients
	Sockets   []Socket   // of the private side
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

// Say sends the introduction, with the descriptors in it.
func (in *Intro) Say(l *Link) error {
	var e Enc
	var fds []int
	e.Uint(1, Format)
	e.Text(2, in.Epoch)
	e.Int(3, in.Started.UnixNano())
	e.Int(4, in.Clock[0])
	e.Int(5, in.Clock[1])
	e.Uint(6, uint64(in.Loops))
	for _, a := range in.Listeners {
		var s Enc
		s.Text(1, a.Asked)
		s.Text(2, a.Addr)
		if a.Proxy {
			s.Uint(3, 1)
		}
		if a.TLS {
			s.Uint(5, 1)
		}
		if a.Inherited {
			s.Uint(4, 1)
			fds = append(fds, a.FD)
		}
		e.Bytes(7, s)
	}
	for _, a := range in.Sockets {
		var s Enc
		s.Text(1, a.Name)
		s.Text(2, a.Asked)
		e.Bytes(8, s)
		fds = append(fds, a.FD)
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
		case 1:
			in.Format = int(f.Uint)
		case 2:
			in.Epoch = f.Text()
		case 3:
			in.Started = time.Unix(0, f.Int())
		case 4, 5:
			in.Clock[f.Num-4] = f.Int()
		case 6:
			in.Loops = int(f.Uint)
		case 7:
			a := Listener{FD: -1}
			g := Read(f.Raw)
			for g.Next() {
				switch g.Num {
				case 1:
					a.Asked = g.Text()
				case 2:
					a.Addr = g.Text()
				case 3:
					a.Proxy = g.Uint != 0
				case 4:
					a.Inherited = g.Uint != 0
				case 5:
					a.TLS = g.Uint != 0
				}
			}
			if a.Inherited {
				if a.FD, err = l.Take(); err != nil {
					return err
				}
			}
			in.Listeners = append(in.Listeners, a)
		case 8:
			var s Socket
			g := Read(f.Raw)
			for g.Next() {
				switch g.Num {
				case 1:
					s.Name = g.Text()
				case 2:
					s.Asked = g.Text()
				}
			}
			if s.FD, err = l.Take(); err != nil {
				return err
			}
			in.Sockets = append(in.Sockets, s)
		default:
			f.Skip()
		}
	}
	return f.Err
}

// Text is a record of one text.
func Text(s string) (e Enc) {
	e.Text(1, s)
	return e
}

// TextOf reads it.
func TextOf(record []byte) string {
	for f := Read(record); f.Next(); {
		if f.Num == 1 {
			return f.Text()
		}
	}
	return ""
}
