package handover

// Grant is the rights that one token gives a connection.
type Grant struct {
	Subject string
	Users   []string // logged in with the token
	Groups  []string // its claim
	Binds   *string  // as in Conn
	Logins  []string
	AnyUser bool
	Expires uint32 // s of the clock; all bits set: never

	Publishes *string // like Binds
	Info      string  // JSON
}

func (g *Grant) record() (e Enc) {
	e.Text(1, g.Subject)
	for i, list := range [][]string{g.Users, g.Groups, g.Logins} {
		for _, name := range list {
			e.Text(2+i, name)
		}
	}
	if g.Binds != nil {
		e.Text(5, *g.Binds)
	}
	if g.AnyUser {
		e.Uint(6, 1)
	}
	e.Uint(7, uint64(g.Expires))
	if g.Publishes != nil {
		e.Text(8, *g.Publishes)
	}
	e.Bytes(9, []byte(g.Info))
	return e
}

func readGrant(record []byte) (g Grant, err error) {
	f := Read(record)
	for f.Next() {
		switch f.Num {
		case 1:
			g.Subject = f.Text()
		case 2:
			g.Users = append(g.Users, f.Text())
		case 3:
			g.Groups = append(g.Groups, f.Text())
		case 4:
			g.Logins = append(g.Logins, f.Text())
		case 5:
			g.Binds = new(f.Text())
		case 6:
			g.AnyUser = f.Uint != 0
		case 7:
			g.Expires = uint32(f.Uint)
		case 8:
			g.Publishes = new(f.Text())
		case 9:
			g.Info = f.Text()
		default:
			f.Skip()
		}
	}
	return g, f.Err
}
