package conn

// EnterApp counts a connection for the application of its first user.
func (r *Records) EnterApp(c *Conn, user string) {
	if a := r.node.Apps.Of(user); a != nil {
		c.Queue.App = a.ID
		a.Conns.Add(1)
	}
}

// leaveApp undoes EnterApp.
func (r *Records) leaveApp(c *Conn) {
	if a := r.node.Apps.At(c.Queue.App); a != nil {
		c.Queue.App = 0
		a.Conns.Add(-1)
	}
}
