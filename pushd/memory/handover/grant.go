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
	SID       uint64  // as in Conn
}

// Fields of a Grant.
const (
	grantSubject   = 1
	grantUser      = 2
	grantGroup     = 3
	grantLogin     = 4
	grantBinds     = 5
	grantAnyUser   = 6
	grantExpires   = 7
	grantPublishes = 8
	grantInfo      = 9
	grantSID       = 10
)

func (g *Grant) record() (e Enc) {
	e.Text(grantSubject, g.Subject)
	for _, name := range g.Users {
		e.Text(grantUser, name)
	}
	for _, name := range g.Groups {
		e.Text(grantGroup, name)
	}
	for _, name := range g.Logins {
		e.Text(grantLogin, name)
	}
	if g.Binds != nil {
		e.Text(grantBinds, *g.Binds)
	}
	if g.AnyUser {
		e.Uint(grantAnyUser, 1)
	}
	e.Uint(grantExpires, uint64(g.Expires))
	if g.Publishes != nil {
		e.Text(grantPublishes, *g.Publishes)
	}
	e.Bytes(grantInfo, []byte(g.Info))
	e.Uint(grantSID, g.SID)
	return e
}

func readGrant(record []byte) (g Grant, err error) {
	f := Read(record)
	for f.Next() {
		switch f.Num {
		case grantSubject:
			g.Subject = f.Text()
		case grantUser:
			g.Users = append(g.Users, f.Text())
		case grantGroup:
			g.Groups = append(g.Groups, f.Text())
		case grantLogin:
			g.Logins = append(g.Logins, f.Text())
		case grantBinds:
			g.Binds = new(f.Text())
		case grantAnyUser:
			g.AnyUser = f.Uint != 0
		case grantExpires:
			g.Expires = uint32(f.Uint)
		case grantPublishes:
			g.Publishes = new(f.Text())
		case grantInfo:
			g.Info = f.Text()
		case grantSID:
			g.SID = f.Uint
		default:
			f.Skip()
		}
	}
	return g, f.Err
}
