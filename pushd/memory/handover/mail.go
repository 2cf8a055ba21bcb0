package handover

// Mail is how far a connection is with the stored messages of a user.
type Mail struct {
	User     uint64 // hash of the name; 0: the groups of the connection
	At, Sent uint64 // positions in the inbox: taken from it, written
	Pos      uint32 // in the replay ring, of what was written last
	Known    bool   // At is
	Unread   bool   // there may be something behind it
	Unbound  bool   // the groups that its users follow are still to be joined
	Marks    []Mark
	Came     uint64 // how far the inbox was when the client came
	Acked    uint64 // the highest position that the client has acknowledged
	Since    uint64 // of groups: the position from which the connection may read them
}

// Mark says that the client has all up to At when it has the frame Seq.
type Mark struct {
	Seq uint32
	At  uint64
}

// The numbers of Conn.Mail.
const (
	connUserMail  = 44
	connGroupMail = 45
	connMailAcked = 55 // follows the field of its mailbox
	connMailSince = 99 // likewise
)

func (c *Conn) appendMail(e *Enc) {
	for i := range c.Mail {
		c.Mail[i].append(e)
	}
}

func (c *Conn) decodeMail(f *Fields) {
	switch last := len(c.Mail) - 1; {
	case f.Num == connUserMail || f.Num == connGroupMail:
		c.Mail = append(c.Mail, readMail(f.List(nil)))
	case last < 0:
	case f.Num == connMailAcked:
		c.Mail[last].Acked = f.Uint
	default:
		c.Mail[last].Since = f.Uint
	}
}

func (m *Mail) append(e *Enc) {
	list := append(make([]uint64, 0, 16), m.User, m.At, m.Sent, uint64(m.Pos), 0)
	for i, is := range []bool{m.Known, m.Unread, m.Unbound} {
		if is {
			list[4] |= 1 << i
		}
	}
	for _, k := range m.Marks {
		list = append(list, uint64(k.Seq), k.At)
	}
	list = append(list, m.Came)
	num := connUserMail
	if m.User == 0 {
		num = connGroupMail // builds that do not know it deliver nothing stored to groups
	}
	e.List(num, list...)
	e.Uint(connMailAcked, m.Acked)
	e.Uint(connMailSince, m.Since)
}

func readMail(v []uint64) (m Mail) {
	if len(v) < 5 {
		return m
	}
	m = Mail{User: v[0], At: v[1], Sent: v[2], Pos: uint32(v[3]), Known: v[4]&1 != 0, Unread: v[4]&2 != 0, Unbound: v[4]&4 != 0}
	for v = v[5:]; len(v) >= 2; v = v[2:] {
		m.Marks = append(m.Marks, Mark{uint32(v[0]), v[1]})
	}
	if len(v) > 0 {
		m.Came = v[0]
	}
	return m
}
