package revocation

import "time"

// Order is an entry as the links between nodes carry it. Release 0.8.0 knows neither Effect nor Until.
type Order struct {
	User   string        `json:"user"`
	Group  string        `json:"group,omitempty"` // Entry.Subject
	In     bool          `json:"in,omitempty"`
	Left   time.Duration `json:"left_ns"`
	Stamp  int64         `json:"stamp,omitempty"`
	Effect Effect        `json:"effect,omitempty"`
	Until  int64         `json:"until,omitempty"`
}

// Order converts an entry.
func (e Entry) Order() Order {
	return Order{User: e.User, Group: e.Subject, In: e.Adds(), Left: e.Left(), Stamp: e.Stamp, Effect: e.Effect, Until: e.Until}
}

// AdoptOrder is Adopt for an Order. An order without an effect may be an older node's copy of an entry, so it
// never replaces an entry with the same stamp.
func (r *Record) AdoptOrder(o Order) (news bool) {
	e := Entry{User: o.User, Subject: o.Group, Effect: o.Effect, Stamp: o.Stamp, Until: o.Until}
	switch {
	case o.Effect != 0:
		return r.Adopt(e)
	case e.Kind() > KindLogin || r.Known(e).Stamp >= e.Stamp:
		return false
	case o.Left <= 0:
		e.Effect = Lifted
		return r.Adopt(e)
	case o.In:
		e.Effect = Added
	default:
		e.Effect = Revoked
	}
	e.Until = time.Now().Add(o.Left).UnixMicro()
	return r.Adopt(e)
}
